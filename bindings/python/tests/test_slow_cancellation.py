"""A connection to PostgreSQL that the program holds is never replaced, so it has to outlast a timeout on a slow network."""

from __future__ import annotations

from urllib.parse import urlsplit

import pytest
import quorate

from delay import Delay


@pytest.mark.timed
@pytest.mark.parametrize("autocommit", [True, False])
def test_a_session_stays_if_its_cancellation_takes_longer_than_the_call(picodata: str, autocommit: bool) -> None:
    url = urlsplit(picodata)
    user, _, hosts = url.netloc.rpartition("@")
    proxy = Delay(hosts.split(",")[0], 0.06)
    through = url._replace(netloc=f"{user}@{proxy.address}").geturl()
    with quorate.Pool(through, timeout="2s") as pool, pool.connection(autocommit=autocommit) as connection:
        connection.execute("SET work_mem = '5MB'")
        connection.execute("SELECT pg_sleep(?)", (0,))
        connection.commit()
        with pytest.raises(quorate.OperationalError, match="deadline"):
            connection.execute("SELECT pg_sleep(?)", (600,))
        connection.rollback()
        assert connection.execute("SHOW work_mem").fetchone() == ("5MB",)
    proxy.server.close()
