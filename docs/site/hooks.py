"""Hooks of MkDocs that add the linked files and the HTTP reference, and keep developers' pages out of the search."""

import json
import posixpath
import re
from pathlib import Path

import yaml
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).parents[2]
REDOC = """<!doctype html><html lang="en"><meta charset="utf-8"><title>Cloakroom: HTTP reference</title>
<meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="img-src data:; connect-src 'none'">
<a href="index.html">Back to the manual</a><div id="api"></div><script src="../redoc.js"></script>
<script>Redoc.init(%s, { router: "hash", disableTelemetry: true }, document.getElementById("api"))</script>"""


def on_config(config: MkDocsConfig) -> None:
    """Gives the headings the anchors that they have in the repository."""

    def slugify(title: str, separator: str) -> str:
        return re.sub(r"[^\w -]", "", title.lower()).replace(" ", separator)

    config["mdx_configs"]["toc"]["slugify"] = slugify


def descriptions() -> dict[str, str]:
    """Returns both APIs as JSON. The operators' gets a copy of the shared schemas, so its page loads no file."""
    data, operator = (yaml.safe_load((ROOT / f"docs/{name}.yaml").read_bytes()) for name in ("openapi", "operator"))
    prefix = "#/components/schemas/"
    shared = json.loads(json.dumps(data["components"]["schemas"], default=str).replace(prefix, prefix + "data."))
    operator["components"]["schemas"] |= {f"data.{name}": schema for name, schema in shared.items()}
    return {
        "openapi": json.dumps(data, default=str),
        "operator": json.dumps(operator, default=str).replace("openapi.yaml" + prefix, prefix + "data."),
    }


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Adds only files that a page links to, because the folder of an example can hold tokens."""
    for page in files.documentation_pages():
        for link in re.findall(r"\]\(([^)#:]+)[)#]", page.content_string):
            path = posixpath.normpath(posixpath.join(posixpath.dirname(page.src_uri), link))
            if path not in files.src_uris and not path.startswith(("..", "/")) and (ROOT / path).is_file():
                file = File.generated(config, path, abs_src_path=str(ROOT / path))
                if path.endswith(".go"):  # Go's tools would take the copy for a package of the project
                    file.dest_uri += ".txt"
                files.append(file)
    for name, description in descriptions().items():
        files.append(File.generated(config, f"docs/{name}.html", content=REDOC % description.replace("<", "\\u003c")))
    return files


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    if page.file.inclusion.is_not_in_nav() or (page.parent and page.parent.title == "Project"):
        page.meta["search"] = {"exclude": True}
    if page.file.src_uri == "SECURITY.md":
        page.meta["hide"] = ["navigation"]  # it has only this page, whose summary then fits one screen
    return markdown


def on_page_content(html: str, **_: object) -> str:
    """Removes the backslash that a table needs before a bar in code. Unlike GitHub, Python-Markdown keeps it."""
    return re.sub(r"<td.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)
