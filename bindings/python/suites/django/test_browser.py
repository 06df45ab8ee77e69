"""The site of docs/django.md in Chromium, on three machines, of which the leader's dies between two clicks."""

from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import subprocess

import pytest
from sites import Site

# With these, Chromium asks no other host.
FLAGS = "headless disable-gpu disable-quic no-first-run disable-background-networking disable-component-update disable-sync"


class Browser:
    """A session of WebDriver (https://www.w3.org/TR/webdriver2/)."""

    def __init__(self, port, profile):
        self.port, self.session = port, "/session"
        flags = [*FLAGS.split(), f"user-data-dir={profile}", *["no-sandbox"] * (os.geteuid() == 0)]
        options = {"binary": shutil.which("chromium"), "args": [f"--{flag}" for flag in flags]}
        wanted = {"goog:chromeOptions": options, "timeouts": {"implicit": 60_000}}
        self.session += "/" + self.send("", {"capabilities": {"alwaysMatch": wanted}})["sessionId"]

    def send(self, path, body=None, method=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=180)
        data = None if body is None else json.dumps(body)
        connection.request(method or ("GET" if body is None else "POST"), self.session + path, data)
        response = connection.getresponse()
        value = json.load(response)["value"]
        connection.close()
        assert response.status == 200, value
        return value

    def element(self, selector):
        (name,) = self.send("/element", {"using": "css selector", "value": selector}).values()
        return f"/element/{name}"

    def open(self, machine, path):
        self.send("/url", {"url": f"http://127.0.0.1:{machine.port}{path}"})

    def click(self, selector):
        self.send(f"{self.element(selector)}/click", {})

    def fill(self, fields):
        for name, text in fields.items():
            self.send(f"{self.element(f'[name={name}]')}/value", {"text": text})

    def text(self, selector):
        return self.send(f"{self.element(selector)}/text")


@pytest.fixture
def browser(tmp_path_factory):
    with subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True) as driver:
        try:
            port = next(found[1] for line in driver.stdout if (found := re.search(r"successfully on port (\d+)", line)))
            browser = Browser(int(port), tmp_path_factory.mktemp("profile"))
            yield browser
            browser.send("", method="DELETE")
        finally:
            driver.terminate()


def test_the_leader_dies_between_two_clicks(browser, tmp_path):
    with Site(tmp_path) as site:
        site.fill()
        # Without --preload, the workers race to start the node.
        leader, second, third = site.serve_on_three("--workers=2")
        browser.open(second, "/admin/polls/question/add/")
        browser.fill({"username": "admin", "password": "admin"})
        browser.click("[type=submit]")
        browser.fill({"question_text": "Coffee?", "choice_set-0-choice_text": "Black", "choice_set-1-choice_text": "White"})
        browser.click("[name=_save]")
        assert "Coffee?" in browser.text(".success")

        browser.open(second, "/polls/")
        browser.click("a")
        browser.click("[name=choice]")
        leader.kill()
        browser.click("button")
        assert browser.text("#results") == "Black: 1\nWhite: 0"

        # The login holds on the other machine too.
        browser.open(third, "/admin/polls/question/2/change/")
        browser.fill({"choice_set-2-choice_text": "Iced"})
        browser.click("[name=_save]")
        assert "changed successfully" in browser.text(".success")
        browser.open(second, "/polls/2/results/")
        assert browser.text("#results") == "Black: 1\nWhite: 0\nIced: 0"
