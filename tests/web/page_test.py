"""Tests in headless Chromium what the page shows of made-up jobs.

Leaves a picture of the page, that of README.md, as page.png among the programs.
"""

import json
import re
import unittest
from typing import Any

from playwright.sync_api import Locator, Page, Route, expect

from pages import PROGRAMS, BrowserTest

HOSTILE = "<img src=x onerror=alert(1)>"
COUNT_FRAMES = """(seconds) => new Promise((done) => {
  let [frames, begun] = [0, undefined];
  const count = (now) => {
    begun ??= now;
    if (now - begun > 1000 * seconds) return done(frames / seconds);
    ++frames;
    requestAnimationFrame(count);
  };
  requestAnimationFrame(count);
})"""
# As it is served, but for its members.
JOB = {"namespace": "default", "name": "made-up", "state": "Running", "epoch": 1, "complete": True, "seconds": 1,
       "workers": {"desired": 4, "min": 1, "max": 4, "members": 4, "joined": 4, "left": 0, "lost": 0}, "events": [],
       "members": {},
       "history": {name: [] for name in ("seconds", "samplesPerSecond", "members", "consensusDistance", "joined",
                                         "left", "lost")}}
CRASH = {"pod": "a-0-0", "error": "ValueError: " + 200 * "x", "log": 30 * "/folder"}
LONG = "a-job-whose-name-is-as-long-as-kubernetes-allows-it"
TROUBLED = {**JOB, "name": LONG, "state": "Diverged", "message": 100 * "y", "warnings": ["one", "two"], "buttons": True,
            "crash": CRASH, "events": [{"seconds": 1, "text": 100 * "z", "warning": True}],
            "members": {"1": {"pod": f"{LONG}-0-0", "side": "active", "state": "training", "samplesPerSecond": 0,
                              "pause": "no progress for 12 s in a training step"}},
            "unhealthyWorkers": [{"member": 1, "pod": f"{LONG}-0-0", "node": LONG, "reason": "Stalled",
                                  "message": "for 60 s", "state": "Suspect"}],
            "curves": {100 * "n": {"1": 1}}}
# The lowest contrast of any visible text, as WCAG defines it.
LEAST_CONTRAST = """() => {
  const pen = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
  const light = (colors) => {
    for (const color of colors) {
      pen.fillStyle = color;
      pen.fillRect(0, 0, 1, 1);
    }
    const [r, g, b] = [...pen.getImageData(0, 0, 1, 1).data].map((value) => ((value / 255 + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
  };
  const behind = (each) => (each ? [...behind(each.parentElement), getComputedStyle(each).backgroundColor] : []);
  const hasText = (each) => [...each.childNodes].some((node) => node.nodeType === Node.TEXT_NODE && node.data.trim());
  const texts = [...document.querySelectorAll('body *')].filter((each) => hasText(each) && each.checkVisibility());
  return Math.min(...texts.map((each) => {
    const both = [light(behind(each)), light([getComputedStyle(each).color])];
    return Math.max(...both) / Math.min(...both);
  }));
}"""
# Whether anything is on the upper and on the lower half of a canvas.
HALVES = """(canvas) => [0, 1].map((half) => {
  const high = canvas.height / 2;
  return canvas.getContext('2d').getImageData(0, half * high, canvas.width, high).data.some((value) => value > 0);
})"""
BACKGROUND = "getComputedStyle(document.body).backgroundColor"
# Whether a canvas has a pixel of that colour, perhaps half transparent.
IS_PAINTED = """(canvas, name) => {
  const color = getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const wanted = [1, 3, 5].map((at) => parseInt(color.slice(at, at + 2), 16));
  const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
  for (let i = 0; i < data.length; i += 4) {
    if (data[i + 3] > 100 && wanted.every((value, j) => Math.abs(data[i + j] - value) < 4)) return true;
  }
  return false;
}"""


class PageTest(BrowserTest):
    def open_made_up(self, job: dict[str, Any], patch: dict[str, Any] | None = None, **options: Any) -> Page:
        """The page of a job, which changes again and again."""
        body = "retry: 100\n" + "".join(f"event: {event}\ndata: {json.dumps(data)}\n\n"
                                        for event, data in {"state": job, "patch": patch or {}}.items())
        page = self.open("about:blank", **options)
        page.route("**/api/**", lambda route: route.fulfill(content_type="text/event-stream", body=body))
        page.goto(self.simulate(1, 0) + "#/default/made-up")
        return page

    def expect_painted(self, canvas: Locator, color: str) -> None:
        """`color`: the name of a CSS variable."""
        looks = (canvas.evaluate(IS_PAINTED, color) or canvas.page.wait_for_timeout(50) for _ in range(500))
        self.assertTrue(any(looks), color)

    def facts(self, page: Page) -> dict[str, str]:
        """What is told of the member that is looked at."""
        tip = page.locator("#tip")
        facts = dict(zip(tip.locator("dt").all_text_contents(), tip.locator("dd").all_text_contents(), strict=True))
        return {"pod": tip.locator("strong").inner_text(), **facts}

    def test_lists_jobs(self) -> None:
        page = self.open(self.simulate(4, 0))
        expect(page.get_by_role("columnheader")).to_have_text(
            ["Job", "State", "Progress", "Time left", "Workers", "Accuracy", "Samples/s"])
        expect(page.locator("#jobs tbody td")).to_have_text(
            ["simulated default", "Running", "", "–", "4/4", "–", re.compile(r"^[\d.]+K$")])

    def test_lists_unhealthy_workers_with_the_newest_first(self) -> None:
        workers = [{"member": 1, "pod": "a-0-0", "node": "", "reason": "NotFinite", "message": HOSTILE,
                    "state": "Replaced"},
                   {"member": 2, "pod": "a-1-0", "node": "gpu-7", "reason": "Stalled", "message": "for 60 s",
                    "state": "Suspect"}]
        members = {"2": {"pod": "a-1-0", "state": "unhealthy", "side": "active"}}
        page = self.open_made_up({**JOB, "members": members, "unhealthyWorkers": workers})
        expect(page.get_by_label("Unhealthy workers").get_by_role("cell")).to_have_text(
            ["a-1-0", "gpu-7", "Suspect", "Stalled: for 60 s", "a-0-0", "–", "Replaced", f"NotFinite: {HOSTILE}"])
        expect(page.locator(".members tbody tr")).to_contain_text("unhealthy")

    def test_names_the_command_that_shows_what_it_leaves_out(self) -> None:
        page = self.open(self.simulate(1, 0) + "#/default/simulated")
        expect(page.get_by_text("kubectl --namespace default describe trainingjob simulated")).to_be_visible()

    def test_tells_of_the_member_that_arrow_keys_choose(self) -> None:
        page = self.open(self.simulate(4, 0) + "#/default/simulated")
        self.expect_members(page, 4)
        page.locator("#graph").focus()
        seen = []
        for key in ("ArrowDown", "ArrowRight", "ArrowRight", "ArrowLeft", "ArrowUp"):
            page.keyboard.press(key)
            seen.append(self.facts(page))
        self.assertEqual(len({facts["pod"] for facts in seen}), 3)
        self.assertEqual([seen[0]["pod"], seen[1]["pod"]], [seen[4]["pod"], seen[3]["pod"]])
        self.assertEqual([facts["side"] for facts in seen[:3]],
                         ["active, 2 neighbours", "active, 2 neighbours", "passive, 2 neighbours"])
        self.assertEqual(list(seen[0]),
                         ["pod", "state", "side", "samples/s", "step", "loss", "staleness", "address"])
        self.assertRegex(" ".join(seen[0][name] for name in ("samples/s", "step", "loss", "staleness")), r"^[\d., K]+$")
        page.keyboard.press("Enter")
        page.keyboard.press("ArrowDown")
        expect(page.locator("tr.chosen")).to_contain_text(seen[0]["pod"])
        page.keyboard.press("Escape")
        expect(page.locator("#tip")).to_be_hidden()

    def test_charts_mark_who_came_and_went(self) -> None:
        history = {**JOB["history"], "seconds": [0, 1, 2, 3, 4], "samplesPerSecond": [4, 3, 2, 1, 0.5],
                   "members": [3, 4, 3, 2, 2],
                   "joined": [3, 4, 4, 4, 4], "left": [0, 0, 1, 1, 1], "lost": [0, 0, 0, 1, 1]}
        workers = {**JOB["workers"], "members": 2, "left": 1, "lost": 1}
        page = self.open_made_up({**JOB, "seconds": 4, "workers": workers, "history": history})
        expect(page.locator(".chart h2")).to_have_text(["Samples per second", "Workers", "Distance between models"])
        expect(page.locator(".chart output").first).to_have_text("0.5")
        for color in ("--training", "--good", "--left", "--lost"):  # the figure's line, and those of three members
            self.expect_painted(page.locator(".chart canvas").first, color)

    def test_a_loss_has_a_logarithmic_axis_and_each_chart_has_a_text(self) -> None:
        curves = {"gain": {"1": -1, "2": "NaN", "10": 2}, "loss": {"1": 100, "10": 0.5, "200": 0.0004}}
        page = self.open_made_up({**JOB, "curves": curves})
        expect(page.locator(".chart .heading")).to_contain_text(["lossstep 200, log scale4.0e-4", "gainstep 102"])
        expect(page.get_by_role("img", name="loss: from 100 at step 1 to 4.0e-4 at step 200")).to_be_visible()
        expect(page.get_by_role("img", name="who exchanges with whom")).to_be_visible()

    def test_trouble_is_named_and_readable_on_a_phone_in_both_themes(self) -> None:
        for scheme in "light", "dark":
            page = self.open_made_up(TROUBLED, viewport={"width": 360, "height": 740}, color_scheme=scheme)
            expect(page.locator("#state")).to_have_text("Diverged")
            expect(page.get_by_label("Warnings").get_by_role("listitem")).to_have_text([100 * "y", "one", "two"])
            page.get_by_role("row").filter(has_text="no progress for 12 s").click()
            expect(page.get_by_role("button", name=f"Slow {LONG}")).to_be_visible()
            self.assertGreaterEqual(page.evaluate(LEAST_CONTRAST), 4.5)
            self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), 360)

    def test_writes_the_data_epoch_as_their_number(self) -> None:
        for epoch, epochs, text in ((2.483, 3, "2.48 of 3"), (2480.7, 2500, "2,481 of 2,500"), (0, 1, "0 of 1")):
            page = self.open_made_up({**JOB, "dataEpoch": epoch, "dataEpochs": epochs})
            expect(page.locator("#epochs")).to_have_text(f"epoch {text}")

    def test_follows_a_dark_theme(self) -> None:
        page = self.open(self.simulate(4, 0) + "#/default/simulated", color_scheme="light")
        self.expect_members(page, 4)
        self.expect_painted(page.locator("#graph"), "--training")
        backgrounds = [page.evaluate(BACKGROUND)]
        page.emulate_media(color_scheme="dark")
        self.expect_painted(page.locator("#graph"), "--training")
        backgrounds.append(page.evaluate(BACKGROUND))
        self.assertEqual(backgrounds, ["rgb(246, 244, 240)", "rgb(20, 17, 25)"])

    def test_names_are_text(self) -> None:
        member = {"pod": HOSTILE, "side": "active", "state": "training", "device": HOSTILE}
        job = {**JOB, "namespace": HOSTILE, "name": HOSTILE, "message": HOSTILE, "buttons": True,
               "members": {"1": member, "__proto__": member}, "starting": [HOSTILE], "result": {HOSTILE: 1},
               "curves": {HOSTILE: {"1": 1}, "__proto__": {"1": 2}}, "crash": dict.fromkeys(CRASH, HOSTILE),
               "events": [{"seconds": 1, "text": HOSTILE, "warning": True}]}

        def answer(route: Route) -> None:
            state = job if "/api/jobs/" in route.request.url else {"jobs": {HOSTILE: job}, "buttons": False}
            route.fulfill(content_type="text/event-stream", body=f"event: state\ndata: {json.dumps(state)}\n\n")

        page = self.open("about:blank")
        page.route("**/api/**", answer)
        page.goto(self.simulate(1, 0))
        page.get_by_role("link", name=HOSTILE).click()
        expect(page.get_by_role("heading", name=HOSTILE, exact=True)).to_have_count(2)  # the job and its curve
        expect(page.locator("#crash pre")).to_have_text(HOSTILE)
        expect(page.get_by_label("Warnings")).to_have_text(HOSTILE)
        page.get_by_role("row").filter(has_text=HOSTILE).first.hover()
        expect(page.locator("#tip")).to_contain_text(HOSTILE)
        self.assertEqual(page.locator("img").count(), 1)  # the logo

    def test_says_how_members_exchange(self) -> None:
        patch = {"exchange": {"encoding": "Delta3", "everySteps": 12, "megabitsPerSecond": 19}}
        about = self.open_made_up(JOB, patch).locator("#graph-about")
        expect(about).to_contain_text(re.compile(r"Delta3 every 12 steps over 19(\.0)? Mbit/s"))

    def test_lights_the_edges_over_which_members_exchange(self) -> None:
        members = {str(number): {"pod": f"p{number}", "side": side, "state": "training", "exchangedWith": {}}
                   for number, side in enumerate(["active", "passive"] * 2)}
        state = {**JOB, "members": members, "exchangesPerSecond": 40}
        patch = {"members": {"0": {"exchangedWith": {"1": 40}}}}  # both are the upper ones of their sides
        lights = self.open_made_up(state, patch).locator(".stage canvas").nth(1)
        lit = [0, 0]
        for _ in range(5000):
            lit = [count + half for count, half in zip(lit, lights.evaluate(HALVES), strict=True)]
            if lit[0] == 20:
                break
        self.assertEqual(lit, [20, 0])

    def test_stays_smooth_with_a_thousand_members(self) -> None:
        page = self.open(self.simulate(1000, 0.5) + "#/default/simulated", viewport={"width": 1280, "height": 800})
        self.expect_members(page, 1000)
        expect(page.locator("#graph-about")).to_contain_text(re.compile(r"1,000 workers in \d+ groups"))
        frames = page.evaluate(COUNT_FRAMES, 5)
        print(f"frames a second while the graph of 1000 members changes: {frames:.0f}")
        self.assertGreater(frames, 5)

    def test_fits_a_phone(self) -> None:
        for members in (2, 40):
            page = self.open(self.simulate(members, 0), viewport={"width": 360, "height": 740})
            page.get_by_role("link", name="simulated").click()
            self.expect_members(page, members)
            self.assertLessEqual(page.evaluate("document.documentElement.scrollWidth"), 360)

    def test_picture(self) -> None:
        run = self.run_digits("--workers", "8", "--set", "training.learningRate=0.0001")  # slow enough for a curve
        page = self.open(run.url, viewport={"width": 1280, "height": 800})
        self.expect_members(page, 8)
        page.wait_for_timeout(5000)
        page.get_by_role("row").nth(-1).click()
        page.keyboard.press("s")
        page.wait_for_timeout(5000)
        page.get_by_role("row").nth(-2).click()
        page.keyboard.press("k")
        expect(page.locator(".members")).to_contain_text("lost")
        page.mouse.move(0, 0)  # away from the table, so that no member is pointed at
        page.wait_for_timeout(500)  # until the others have moved together
        page.screenshot(path=PROGRAMS / "page.png", full_page=True)


if __name__ == "__main__":
    unittest.main()
