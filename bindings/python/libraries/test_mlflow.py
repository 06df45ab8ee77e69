"""MLflow's tracking store, which knows a database by the first word of its URL, and migrates it with Alembic."""

from __future__ import annotations

import math
from pathlib import Path

import pytest


def track(url: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MLFLOW_DISABLE_TELEMETRY", "true")
    mlflow = pytest.importorskip("mlflow")
    client = mlflow.MlflowClient(url, url)
    experiment = client.create_experiment("fruit", artifact_location=folder.as_uri(), tags={"team": "a"})
    for number in range(3):
        run = client.create_run(experiment, run_name=f"Run {number}").info.run_id
        client.log_param(run, "depth", number)
        client.log_batch(run, [mlflow.entities.Metric("loss", number + 1 / (step + 1), step, step) for step in range(50)])
        client.log_metric(run, "odd", math.nan)
        client.set_terminated(run)
    with pytest.raises(mlflow.MlflowException, match="Changing param values"):
        client.log_param(run, "depth", 9)
    with pytest.raises(mlflow.MlflowException, match="already exists"):
        client.create_experiment("fruit")

    def found(condition: str) -> list[str]:
        return [one.info.run_name for one in client.search_runs([experiment], condition, order_by=["metrics.loss DESC"])]

    assert found("metrics.loss > 1 AND attributes.run_name ILIKE 'run%'") == ["Run 2", "Run 1"]
    assert (found("params.depth = '0'"), found("attributes.run_name LIKE 'run%'")) == (["Run 0"], [])
    assert len(client.get_metric_history(run, "loss")) == 50
    assert math.isnan(client.get_run(run).data.metrics["odd"])
    client.create_registered_model("sorter")
    client.create_model_version("sorter", folder.as_uri(), run)
    client.set_registered_model_alias("sorter", "best", "1")
    client.rename_registered_model("sorter", "grader")
    assert client.get_model_version_by_alias("grader", "best").run_id == run
    client.delete_run(run)
    assert found("") == ["Run 1", "Run 0"]


@pytest.mark.parametrize("scheme", ["sqlite", "sqlite+quorate"])
def test_in_a_folder(scheme: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    track(f"{scheme}:///{tmp_path}/mlflow.db", tmp_path, monkeypatch)


def test_on_postgres(postgres: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    track(postgres.replace("postgres:", "postgresql+quorate:", 1), tmp_path, monkeypatch)
