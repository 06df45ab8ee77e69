"""A program with FastAPI and SQLModel."""

import os
from collections.abc import Iterator
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException
from sqlalchemy.exc import IntegrityError
from sqlmodel import Field, Session, SQLModel, create_engine, select


class Fruit(SQLModel, table=True):
    id: int | None = Field(default=None, primary_key=True)
    name: str = Field(unique=True)
    ripe: bool | None = None


engine = create_engine(os.environ["DATABASE"])
SQLModel.metadata.create_all(engine)
app = FastAPI()


def session() -> Iterator[Session]:
    with Session(engine) as opened:
        yield opened


Database = Annotated[Session, Depends(session)]


@app.post("/fruit")
def add(fruit: Fruit, database: Database) -> Fruit:
    database.add(fruit)
    try:
        database.commit()
    except IntegrityError as error:
        raise HTTPException(409, "it already exists") from error
    database.refresh(fruit)
    return fruit


@app.get("/fruit")
def read(database: Database) -> list[Fruit]:
    return list(database.exec(select(Fruit)))
