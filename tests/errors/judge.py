"""Compares what a program was told with the marks that another connection finds afterwards."""

from __future__ import annotations

from collections.abc import Iterator

from playing import Story
from programs import BEFORE, PEERS, PYTHON, VICTIM, Program


def faults(program: Program, story: Story, marks: set[int]) -> Iterator[str]:
    """Yield each broken rule, as its name and the details."""
    errors, commit = story.errors, story.commit
    sent = ({call.step for call in story.calls if call.step} | story.unanswered) - (
        {VICTIM} if not program.victim_writes else set()
    )
    failed = {call.step: call.reply for call in errors}
    succeeded = sent - set(failed) - story.undone - (story.unanswered if errors or story.is_logged else set())
    if program.cause == "none" and (errors or story.is_logged):
        yield "no cause: an error or a warning"
    if BEFORE in failed and program.form == "calls" and program.cause != "role":
        yield "no cause: the statement before the victim has failed"
    for step, reply in failed.items():
        if step in marks and ("rejected" in reply.text or "not_sent" in reply.text):
            yield f"applied: step {step}, although it was reported as refused"
    if marks & story.undone:
        yield f"applied: {marks & story.undone}, although rolled back"
    # Plain drivers have no log, and psycopg's commit is a rollback after an error.
    if program.interface in PEERS:
        return
    # The error behind a victim's rows may come with any later call, or in the log if it has no transaction.
    is_excused = bool(errors) or (story.is_logged and commit is None and program.interface not in PYTHON)
    # Python's `execute` returns when its statement has ended.
    if program.interface in PYTHON and not program.is_transaction and VICTIM in sent - story.unanswered - set(failed) - marks:
        yield "late error: the victim's own call has succeeded"
    if not is_excused and (lost := succeeded - marks):
        yield f"lost error: {lost} vanished, and no call has failed"
    is_committed = not commit.reply.is_error if commit else not program.is_transaction
    if is_committed and (lost := succeeded - marks - {VICTIM}):
        yield f"lost write: {lost}, although reported as committed"
    if commit and is_committed and VICTIM in succeeded - marks:
        yield "lost write: the victim has succeeded, and so has its commit"
    if commit and commit.reply.is_error and marks and ("unknown" not in commit.reply.text or not succeeded <= marks):
        yield f"applied: {marks}, although the commit has failed"
    if program.is_transaction and program.form != "calls":
        yield from gaps(program, story, marks, sent)


def gaps(program: Program, story: Story, marks: set[int], sent: set[int]) -> Iterator[str]:
    """Judge a transaction whose statements were sent before the program could see an error."""
    has_failed = VICTIM not in marks if VICTIM in sent else any(call.step == VICTIM for call in story.errors)
    if has_failed and marks:
        yield f"gap: {marks} committed without the victim"


def reached(program: Program, story: Story) -> str:
    """Return how the program has learnt of its victim's failure."""
    if not story.errors:
        return "log" if story.is_logged else "no failure"
    first = story.errors[0]
    if first.step == VICTIM or (story.unanswered and first is not story.commit and not program.form.endswith("post")):
        return "own call"
    return "commit" if first is story.commit else "later call"
