"""Nodes, clusters and the wire protocol of dqlite, for tests and benchmarks. It does not load libquorate. See ../README.md."""

from . import wire
from .cluster import DqliteNodes
from .node import ROOT, STOCK_NODE, Node, NotReady, default_program, is_stock, stock_library

__all__ = ["ROOT", "STOCK_NODE", "DqliteNodes", "Node", "NotReady", "default_program", "is_stock", "stock_library", "wire"]
