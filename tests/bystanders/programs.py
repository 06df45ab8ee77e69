"""Chooses the scenes of a run, and deals them into programs."""

from __future__ import annotations

import random
from typing import NamedTuple

from events import EVENTS, LIFE_EVENTS
from scenes import Scene
from statements import ACTORS, statements
from states import STATES

EVERYBODY = tuple(STATES)
# Beside a writer, the first attempt of a statement fails, and its connection is no longer stale.
READERS = tuple(state for state in STATES if state != "writing")
LENGTH = 12


class Program(NamedTuple):
    seed: int
    scenes: list[Scene]


def whole_product(chance: random.Random) -> list[Scene]:
    """Each event beside each state alone, and beside several."""
    scenes = [Scene(event, (state,)) for event in EVENTS for state in STATES]
    return scenes + [Scene(event, chance.choice([EVERYBODY, READERS])) for event in EVENTS]


def short_form(chance: random.Random) -> list[Scene]:
    events = ("delete-and-snapshot", "create-again", "restore", "many-pages", "pause", "kill-follower", "vacuum/main")
    scenes = [Scene(event, EVERYBODY) for event in events]
    for name, _ in statements():
        if name.endswith("-exists"):
            scenes.append(Scene(f"{name}/{chance.choice(ACTORS[1:])}", (chance.choice(READERS),)))
        elif name != "vacuum":
            scenes.append(Scene(f"{name}/{chance.choice(ACTORS)}", (chance.choice(EVERYBODY),)))
    return scenes


def generate(seed: int, is_whole: bool, only: str) -> list[Program]:
    chance = random.Random(seed)
    scenes = [scene for scene in (whole_product if is_whole else short_form)(chance) if only in str(scene)]
    chance.shuffle(scenes)
    # These get a new database, whose schema version the next life can meet, and the final checks right after them.
    alone = [Program(seed, [scene]) for scene in scenes if scene.event in LIFE_EVENTS]
    rest = [scene for scene in scenes if scene.event not in LIFE_EVENTS]
    return alone + [Program(seed, rest[at : at + LENGTH]) for at in range(0, len(rest), LENGTH)]
