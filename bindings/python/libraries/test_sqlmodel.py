"""SQLModel."""


import pytest
from sqlalchemy.exc import IntegrityError
from sqlmodel import Field, Relationship, Session, SQLModel, col, create_engine, select


class Team(SQLModel, table=True):
    id: int | None = Field(default=None, primary_key=True)
    name: str = Field(unique=True)
    heroes: list[Hero] = Relationship(back_populates="team")


class Hero(SQLModel, table=True):
    id: int | None = Field(default=None, primary_key=True)
    name: str
    strong: bool | None = None
    team_id: int | None = Field(default=None, foreign_key="team.id")
    team: Team | None = Relationship(back_populates="heroes")


def test_a_model_with_a_relation(engine_url: str) -> None:
    for start in range(2):
        engine = create_engine(engine_url)
        SQLModel.metadata.create_all(engine)
        with Session(engine) as session:
            team = Team(name=f"team {start}", heroes=[Hero(name=f"hero {number}") for number in range(100)])
            session.add(team)
            session.commit()
            session.refresh(team)
            assert team.id is not None
            session.add(Team(name=f"team {start}"))
            with pytest.raises(IntegrityError):
                session.commit()
        with Session(engine) as session:
            heroes = session.exec(select(Hero).where(col(Hero.name) == "hero 7").order_by(col(Hero.id))).all()
            assert [(hero.team and hero.team.name, hero.strong) for hero in heroes] == [
                (f"team {number}", None) for number in range(start + 1)
            ]
        engine.dispose()
