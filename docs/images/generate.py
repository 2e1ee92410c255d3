"""Regenerates the screenshots of the manual (`make screenshots`). Requires Chromium and ChromeDriver."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import msgspec
from selenium import webdriver
from selenium.webdriver.common.by import By

from chaos_harness.harness.compose.summary import Summary
from chaos_harness.reports.compose_html import write_compose_page

HERE = Path(__file__).parent
RUN = "test --workload produce --nemesis partition --set acks=1 --seed 1"
SWEEP = (
    "sweep --workload produce --nemesis kill,partition,power --vary acks=0,1,all --seeds 4 "
    "--time-limit 20 --rate 10"
)
FLAGS = ("--headless", "--disable-gpu", "--disable-background-networking", "--hide-scrollbars")


def write_page(command: str, directory: Path, name: str) -> str:
    """Run a chaos command and return the URL of the page that it wrote."""
    directory.mkdir()
    subprocess.run([sys.executable, "-m", "chaos_harness", *command.split()], cwd=directory, check=False)
    return next(directory.rglob(name)).as_uri()


def write_shop_page(path: Path) -> str:
    """Render the `summary.json` of a checklist of the shop, which takes long to run."""
    write_compose_page(path, msgspec.json.decode((HERE / "shop-summary.json").read_bytes(), type=Summary))
    return path.as_uri()


def start_browser() -> webdriver.Chrome:
    browser, driver = shutil.which("chromium"), shutil.which("chromedriver")
    if not browser or not driver:
        sys.exit("install Chromium first: apt-get install chromium chromium-driver")
    options = webdriver.ChromeOptions()
    options.binary_location = browser
    for flag in FLAGS:
        options.add_argument(flag)
    if os.geteuid() == 0:  # Chromium's sandbox does not start as root
        options.add_argument("--no-sandbox")
    return webdriver.Chrome(options=options, service=webdriver.ChromeService(driver))


def main() -> None:
    with tempfile.TemporaryDirectory() as root:
        report = write_page(RUN, Path(root, "run"), "report.html")
        matrix = write_page(SWEEP, Path(root, "sweep"), "matrix.html")
        with start_browser() as browser:
            browser.set_window_size(1200, 1600)
            browser.get(report)
            browser.save_screenshot(HERE / "report-verdict.png")
            browser.find_element(By.CSS_SELECTOR, "article.anomaly").screenshot(
                str(HERE / "report-story.png")
            )
            browser.set_window_size(1200, 1000)
            browser.get(matrix)
            browser.save_screenshot(HERE / "durability.png")
            browser.set_window_size(1200, 1600)
            browser.get(write_shop_page(Path(root, "shop.html")))
            finding = browser.find_element(By.CSS_SELECTOR, "article.anomaly")
            finding.screenshot(str(HERE / "compose-finding.png"))


if __name__ == "__main__":
    main()
