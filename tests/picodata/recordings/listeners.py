"""The two servers that the driver is connected to: one that records the answers of another, and one that replays them."""

from __future__ import annotations

import contextlib
import io
import socket
import threading

from pg_wire import message, read_body, read_message
from transcript import encoded, shown

Message = tuple[bytes, bytes]
READY = message(b"Z", b"I")
# The line of a request that the driver has given up before the server answered.
NO_ANSWER = "no answer"
# The line that ends a description without columns, if the next one would otherwise be taken for a part of it.
NO_COLUMNS = "no columns"


class Listener:
    """Reads one request after the other. `answers` has the lines of the current step, `texts` every text that was sent."""

    def __init__(self, host: str) -> None:
        self.socket = socket.create_server((host, 0))
        self.address = "{}:{}".format(*self.socket.getsockname())
        self.answers: list[str] = []
        self.texts: set[str] = set()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            threading.Thread(target=self.serve_until_closed, args=self.socket.accept()[:1], daemon=True).start()

    def serve_until_closed(self, client: socket.socket) -> None:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError), client, client.makefile("rb") as requests:
            self.serve(client, requests, read_body(requests))

    def serve(self, client: socket.socket, requests: io.BufferedIOBase, startup: bytes) -> None:
        raise NotImplementedError

    def read_request(self, requests: io.BufferedIOBase) -> list[Message]:
        request = [read_message(requests)]
        while request[-1][0] not in b"SQp":
            request.append(read_message(requests))
        self.texts.update(text_of(one) for one in request if one[0] in b"PQ")
        return request


def text_of(request: Message) -> str:
    tag, body = request
    return body.split(b"\0")[tag == b"P"].decode()


class Recorder(Listener):
    def __init__(self, host: str, server: str) -> None:
        self.server = server
        super().__init__(host)

    def serve(self, client: socket.socket, requests: io.BufferedIOBase, startup: bytes) -> None:
        host, port = self.server.rsplit(":", 1)
        with socket.create_connection((host, int(port))) as server, server.makefile("rb") as responses:
            request = [(b"", startup)]
            # The lines of the step if the last request was a description without columns, and whether that had parameters.
            described: tuple[list[str], bool] | None = None
            while True:
                server.sendall(b"".join(message(*one) for one in request))
                answers, place = self.answers, len(self.answers)
                answers.append(NO_ANSWER)
                if not responses.peek() or self.answers is not answers:
                    return
                del answers[place]
                response = self.read_response([tag for tag, _ in request], responses)
                tags, lines = b"".join(tag for tag, _ in request), answers[place:]
                if described and described[0] is answers and b"P" in tags and lines:
                    mistaken = ("columns ",) if described[1] else ("columns ", "parameters ", "key ", "error parse ")
                    if lines[0].startswith(mistaken):
                        answers.insert(place, NO_COLUMNS)
                has_no_columns = b"PD" in tags and b"B" not in tags and response.endswith(message(b"n") + READY)
                described = (answers, any(line.startswith("parameters ") for line in lines)) if has_no_columns else None
                # The index of raft's log differs from run to run.
                if b"appliedIndex" in request[0][1] and self.answers[-1] == "tag SELECT 1":
                    self.answers[-2] = "row '100'"
                client.sendall(response)
                request = self.read_request(requests)

    def read_response(self, tags: list[bytes], responses: io.BufferedIOBase) -> bytes:
        stage = "parse" if b"P" in tags else "bind" if b"B" in tags else "run"
        response = b""
        while True:
            tag, body = read_message(responses)
            response += message(tag, body)
            stage = {b"1": "bind", b"2": "run"}.get(tag, stage)
            if line := shown(tag, body, stage):
                self.answers.append(line)
            asks_for_password = tag == b"R" and body[3] != 0
            if tag == b"Z" or asks_for_password or (tag == b"E" and b"p" in tags):
                return response


class Player(Listener):
    """Answers each message with the next lines that belong to it, however the driver groups its messages."""

    def serve(self, client: socket.socket, requests: io.BufferedIOBase, startup: bytes) -> None:
        client.sendall(message(b"R", bytes(4)) + message(b"S", b"client_encoding\0UTF8\0") + READY)
        while True:
            response = b""
            request = self.read_request(requests)
            if self.answers[:1] == [NO_ANSWER]:
                del self.answers[0]
                requests.read()
                return
            for one in request:
                messages = self.answer(one)
                response += b"".join(messages)
                if any(sent.startswith(b"E") for sent in messages):
                    break
            client.sendall(response + READY)

    def take(self, *beginnings: str, sql: str = "") -> list[bytes]:
        taken = []
        while self.answers and self.answers[0].startswith(beginnings):
            line = self.answers.pop(0)
            taken.append(encoded(line, sql))
            if line.startswith(("error ", "tag ")) or len(beginnings) == 1:
                break
        return taken

    def answer(self, request: Message) -> list[bytes]:
        tag, body = request
        if tag == b"P":
            return self.take("error parse ") or [*self.take("key ", sql=text_of(request)), message(b"1")]
        if tag == b"D":
            parameters = self.take("parameters ") or [message(b"t", bytes(2))] if body.startswith(b"S") else []
            if self.answers[:1] == [NO_COLUMNS]:
                del self.answers[0]
                return [*parameters, message(b"n")]
            return parameters + (self.take("columns ") or [message(b"n")])
        if tag == b"B":
            return self.take("error bind ") or [message(b"2")]
        if tag == b"C":
            return [message(b"3")]
        if tag in b"EQ":
            # While it connects, the driver asks which server this is.
            return self.take("columns ", "row ", "tag ", "error run ") or [message(b"C", b"SELECT 0\0")]
        return []
