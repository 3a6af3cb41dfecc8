"""Tests in headless Chromium that the page shows what a real run does, and does what its buttons say."""

import re
import sys
import time
import unittest
import urllib.parse

from playwright.sync_api import Request, expect

from pages import ROOT, BrowserTest, Proxy, Run

HIDE = """Object.defineProperty(document, 'hidden', { value: true, configurable: true });
          document.dispatchEvent(new Event('visibilitychange'));"""
SCRIPT = ROOT / "tests/web/steered.py"


class RunTest(BrowserTest):
    def run_script(self, *options: str) -> Run:
        return self.start(*options, "--", sys.executable, "-B", SCRIPT)

    def test_shows_a_run_and_the_member_that_it_loses(self) -> None:
        self.open("about:blank")  # a browser that is open already
        begun = time.monotonic()
        run = self.run_digits("--workers", "4")
        page = self.open(run.url)
        self.expect_members(page, 4)
        print(f"from the start of a run to a page with its 4 members: {time.monotonic() - begun:.2f} s")
        pods = [member["pod"] for member in run.members().values()]
        for pod in pods:
            expect(page.get_by_role("cell", name=pod)).to_be_visible()
        row = page.get_by_role("row").filter(has_text=pods[0])
        row.click()
        begun = time.monotonic()
        page.get_by_role("button", name=f"Kill {pods[0]}").click()
        expect(row).to_contain_text("lost")
        print(f"from the click that kills a member to the page that shows it: {time.monotonic() - begun:.2f} s")
        events = page.get_by_label("Events").get_by_role("listitem")
        expect(events.filter(has_text=f"killing {pods[0]}")).to_have_count(1)
        expect(events.filter(has_text=f"{pods[0]} was lost, its ")).to_have_count(1)
        expect(row).to_have_count(0)
        self.expect_members(page, 4)  # it is replaced
        self.assertNotIn(pods[0], [member["pod"] for member in run.members().values()])

    def test_buttons_and_keys_change_the_run(self) -> None:
        run = self.run_digits("--workers", "2")
        page = self.open(run.url)
        self.expect_members(page, 2)
        page.get_by_role("button", name="Add worker").click()
        self.expect_members(page, 3)
        page.get_by_role("button", name="Remove worker").click()
        self.expect_members(page, 2)
        page.keyboard.press("+")
        expect(page.get_by_role("button", name="Remove worker")).to_be_enabled()
        with page.expect_request("**/api/jobs/default/digits/fewer"):
            page.keyboard.press("-")
        pod = next(iter(run.members().values()))["pod"]
        row = page.get_by_role("row").filter(has_text=pod)
        row.click()
        page.get_by_role("button", name=f"Slow {pod}").click()
        expect(row).to_contain_text("slowed")
        expect(page.locator("#feedback")).to_have_text(f"Requested: Slow {pod}.")
        page.get_by_role("button", name=f"Restore {pod}").click()
        expect(row).not_to_contain_text("slowed")

    def test_a_run_needs_its_token(self) -> None:
        run = self.run_digits("--workers", "1")
        page = self.open(run.bare_url)
        requests: list[Request] = []
        page.on("request", lambda request: requests.append(request))
        refusal = page.get_by_text("The token is missing or wrong")
        expect(refusal).to_contain_text("web-ui.key")
        with page.expect_response(lambda answer: answer.request.headers.get("authorization") == "Bearer wrong"):
            page.goto(run.bare_url + "#token=wrong")
        expect(refusal).to_be_visible()
        page.goto(run.url)
        self.expect_members(page, 1)
        expect(refusal).to_be_hidden()
        page.reload()
        page.get_by_role("button", name="Add worker").click()
        self.expect_members(page, 2)
        output = (run.folder / "output").read_text()
        sent = [request.url + request.headers.get("referer", "") for request in requests]
        self.assertNotIn(run.token, "\n".join([output, page.url, page.content(), *sent]))
        self.troubles = [trouble for trouble in self.troubles if "403 (Forbidden)" not in trouble]

    def test_the_worker_that_is_selected_is_removed(self) -> None:
        run = self.run_digits("--workers", "3", "--set", "workers.minReplicas=1")
        page = self.open(run.url)
        self.expect_members(page, 3)
        page.get_by_role("row").filter(has_text="digits-0-0").click()  # which would otherwise go last
        page.get_by_role("button", name="Remove digits-0-0").click()
        self.expect_members(page, 2)
        staying = {member["pod"] for member in run.members().values() if "side" in member}
        self.assertEqual(staying, {"digits-1-0", "digits-2-0"})

    def test_a_held_key_kills_one_worker_and_a_double_click_only_asks(self) -> None:
        run = self.run_digits("--workers", "3", "--name", "first")
        page = self.open(run.url)
        self.expect_members(page, 3)
        expect(page.locator("#title")).to_have_text("first")
        actions: list[str] = []
        page.on("request", lambda sent: actions.append(sent.url.split("/")[-1]) if sent.method == "POST" else None)
        for _ in range(30):
            page.keyboard.down("k")
        page.keyboard.up("k")
        page.get_by_role("button", name="Stop").dblclick()
        confirm = page.get_by_role("button", name="Stop the job")
        confirm.dispatch_event("click", {"detail": 2})  # if it had appeared under the pointer
        expect(page.get_by_label("Events")).to_contain_text("was lost")
        self.assertEqual(actions, ["kill"])
        confirm.click()
        self.assertEqual(run.wait(), 130)
        ending = page.get_by_label("How the job has ended")
        expect(ending).to_contain_text(re.compile(r"was stopped.*accuracy.*\.safetensors.*grapevine resume first",
                                                  re.DOTALL))

    def test_a_hidden_page_shows_the_result_and_the_curves_of_a_script(self) -> None:
        run = self.run_script()
        page = self.open(run.url)
        expect(page.locator(".members tbody tr")).to_contain_text("steered-0-0 starting")
        page.evaluate(HIDE)
        (run.folder / "begin").touch()
        (run.folder / "end").touch()
        self.assertEqual(run.wait(), 0)
        expect(page.locator("#state")).to_have_text("Succeeded")
        expect(page.locator("#result > div")).to_have_text(["f10.75", "loss0.5"])
        expect(page.locator("#checkpoint")).to_contain_text(str(run.folder.resolve()))
        expect(page.locator(".chart h2")).to_have_text(
            ["loss", "rate", "Samples per second", "Workers", "Distance between models"])
        expect(page.get_by_role("img", name="loss: from 1 at step 0 to 0.01 at step 99")).to_be_visible()
        for gone in "#resume", "#notice", ".members", "#buttons":
            expect(page.locator(gone)).to_be_hidden()
        page.keyboard.press("k")

    def test_names_a_worker_that_hangs_and_shows_a_crash_at_the_top(self) -> None:
        run = self.run_script()
        page = self.open(run.url, viewport={"width": 1280, "height": 600})
        (run.folder / "begin").touch()
        row = page.locator(".members tbody tr")
        expect(row).to_contain_text(re.compile(r"no progress for \d+ s in a training step"))
        expect(row.get_by_role("cell").nth(1)).to_have_text("0")
        (run.folder / "fail").touch()
        crash = page.get_by_role("alert")
        expect(crash).to_contain_text(re.compile(
            r'steered-0-0 has crashed.*steered.py", line \d+.*ValueError: <b>größer</b>.*logs/steered-0-0.log',
            re.DOTALL))
        expect(crash).to_be_in_viewport(ratio=1)
        page.close()

    def test_a_script_that_fails_at_once_has_failed(self) -> None:
        for _ in range(6):
            run = self.start("--", "sh", "-c", "until test -e begin; do sleep 0.01; done; echo no luck; exit 3")
            page = self.open(run.url)
            (run.folder / "begin").touch()
            self.assertEqual(run.wait(), 1)
            expect(page.locator("#state")).to_have_text("Failed")
            expect(page.get_by_role("alert")).to_contain_text("no luck")
            expect(page.get_by_text("The workers are starting")).to_be_hidden()

    def test_a_signal_is_a_crash_too(self) -> None:
        run = self.start("--", "sh", "-c", "until test -e begin; do sleep 0.01; done; ulimit -c 0; kill -SEGV $$")
        page = self.open(run.url)
        (run.folder / "begin").touch()
        expect(page.get_by_role("alert")).to_contain_text("signal 11")
        page.close()

    def test_works_behind_a_path_prefix_and_recovers_from_a_broken_connection(self) -> None:
        run = self.run_digits("--workers", "2")
        port = urllib.parse.urlsplit(run.url).port or 0
        proxy = self.enterContext(Proxy(port))
        page = self.open(f"{proxy.url}#token={run.token}")
        self.expect_members(page, 2)
        proxy.break_connections()
        expect(page.locator("#notice")).to_contain_text("The connection to Grapevine is broken")
        proxy.target = port
        expect(page.locator("#notice")).to_be_hidden()
        page.get_by_role("button", name="Add worker").click()
        self.expect_members(page, 3)
        self.allow_failed_requests()


if __name__ == "__main__":
    unittest.main()
