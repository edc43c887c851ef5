"""The code in docs/guides/web.md is that of the examples."""

import re

from harness import APPLICATIONS, CHECKOUT, EXAMPLES

PAGE = (CHECKOUT / "docs/guides/web.md").read_text()


def test_each_listing_is_from_the_file_that_is_linked_before_it() -> None:
    listings = list(re.finditer(r"^```(?:python|ts)\n(.*?)^```", PAGE, re.M | re.S))
    assert listings
    for listing in listings:
        path = re.findall(r"\]\(\.\./\.\./examples/web/([^)#]+)\)", PAGE[: listing.start()])[-1]
        assert listing[1] in (EXAMPLES / path).read_text(), path


def test_readme_has_the_tested_commands() -> None:
    readme = (EXAMPLES / "README.md").read_text()
    for application in APPLICATIONS.values():
        assert application.command.replace("$PORT", "8000") in readme
