"""Nodes, clusters and the wire protocol of dqlite, for tests and benchmarks. It does not load libquorate. See ../README.md."""

from . import wire
from .cluster import DqliteNodes
from .node import ROOT, Node, NotReady, default_program

__all__ = ["ROOT", "DqliteNodes", "Node", "NotReady", "default_program", "wire"]
