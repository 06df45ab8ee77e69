"""Compares what each caller of a scene sees in the crowd with what it sees by itself, without any option."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from databases import Server
from execution import changes
from features import Features
from program import Program, short
from scenes import Scene
from staging import PATIENCE, Played, played


def run(server: Server, scene: Scene, features: Features) -> Played:
    with server.place(Program(scene.database, (), (), (), ()), (), PATIENCE) as place:
        return played(scene, features, place.url)


def difference(server: Callable[[str], Server], scene: Scene) -> tuple[tuple[str, str] | None, bool]:
    """Return the sort and the details of the first difference, and whether the subject has shared."""
    ours, plain = (run(server(scene.database), scene, features) for features in (scene.features, ()))
    found = None
    for caller in scene.callers:
        one, other = ours.answers[caller.key], plain.answers[caller.key]
        if one != other:
            found = found or (f"{caller.deed} has another answer", f"{caller.key} in the crowd: {one}\nby itself: {other}")
    if ours.notices != plain.notices:
        found = found or ("other notices", f"in the crowd: {ours.notices}\nby themselves: {plain.notices}")
    if ours.tables != plain.tables:
        found = found or ("other tables", short(changes(tuple(plain.tables), tuple(ours.tables))))
    return found, ours.has_shared


def smallest(server: Callable[[str], Server], scene: Scene, sort: str) -> Scene:
    """Leave out callers for as long as the difference stays."""
    for caller in scene.callers:
        fewer = replace(scene, callers=tuple(one for one in scene.callers if one != caller))
        found, _ = difference(server, fewer)
        scene = fewer if found and found[0] == sort else scene
    return scene
