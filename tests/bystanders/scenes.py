"""A scene is an event beside some bystanders. A program is a list of scenes on one database."""

from __future__ import annotations

from typing import NamedTuple

from events import EVENTS
from stage import Stage
from states import STATES, some_write
from twins import SCHEMA


class Scene(NamedTuple):
    event: str
    states: tuple[str, ...]

    def __str__(self) -> str:
        return f"{self.event}:{'+'.join(self.states)}"

    @classmethod
    def parse(cls, text: str) -> Scene:
        event, states = text.split(":")
        if event not in EVENTS or not set(states.split("+")) <= set(STATES):
            raise ValueError(text)
        return cls(event, tuple(state for state in STATES if state in states.split("+")))

    def enter(self, stage: Stage, is_early: bool) -> None:
        for name in self.states:
            if (state := STATES[name]).is_early == is_early:
                stage.bystanders.append(state(stage.twin(name, state.caches), stage.chance))
                stage.bystanders[-1].enter()
                stage.beat()

    def leave(self, stage: Stage) -> None:
        stage.unlock()
        stage.chance.shuffle(stage.bystanders)
        for bystander in stage.bystanders:
            if stage.has_lost_leader:
                bystander.leave_former_leader()
            else:
                bystander.leave()
                bystander.twin.compare()
                bystander.twin.attempt(some_write(stage.chance))
            stage.beat()

    def play(self, stage: Stage, seed: int) -> None:
        """The connections stay open until the end of the program."""
        stage.trace[:] = [f"the scene {self}"]
        stage.chance.seed(f"{seed} {self}")
        stage.bystanders, stage.has_lost_leader = [], False
        if not stage.main.on_judge(SCHEMA):
            stage.create()
        # An earlier scene may have renamed it.
        stage.main.run("CREATE TABLE IF NOT EXISTS other (a, b)")
        event = EVENTS[self.event]
        event.prepare(stage)
        self.enter(stage, is_early=True)
        stage.main.run(*event.missed)
        self.enter(stage, is_early=False)
        event.happen(stage)
        stage.twin("newcomer").compare()
        self.leave(stage)
        stage.main.compare()
