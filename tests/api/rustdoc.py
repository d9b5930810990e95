"""rustdoc's JSON for the crates of the workspace.

`cargo doc` would compile many dependencies again, with other features. So rustdoc runs directly, on the libraries that
the tests are built from.
"""

import json
import os
import subprocess
from pathlib import Path

from signatures import Json

UNSTABLE = {"RUSTC_BOOTSTRAP": "1"}


def document(source: str, arguments: list[str], variables: dict[str, str]) -> Json:
    command = ["rustdoc", source, "--edition=2024", "--crate-type=lib", "--cap-lints=allow", "-Zunstable-options"]
    # Without private items, a public type that has no public path would be missing.
    command += ["--output-format=json", "--document-hidden-items", "--document-private-items", "-o", "-", *arguments]
    return json.loads(subprocess.check_output(command, env=os.environ | variables | UNSTABLE))


def file_of(library: Json) -> Path:
    """Its file among the dependencies. Crates of the workspace list another copy first."""
    return Path(library["filenames"][-1])


class Workspace:
    def __init__(self, features: list[str]) -> None:
        build = ["cargo", "build", "--workspace", "--all-targets", "--message-format=json-render-diagnostics"]
        output = subprocess.check_output([*build, *features])
        messages = [json.loads(line) for line in output.splitlines()]
        self.scripts = {one["package_id"]: one for one in messages if one["reason"] == "build-script-executed"}
        artifacts = [one for one in messages if one["reason"] == "compiler-artifact" and not one["profile"]["test"]]
        self.libraries = [one for one in artifacts if {"lib", "rlib", "proc-macro"} & set(one["target"]["kind"])]
        host = subprocess.check_output(["rustc", "--print=host-tuple"], text=True).strip()
        command = ["cargo", "metadata", "--format-version=1", f"--filter-platform={host}", *features]
        metadata = json.loads(subprocess.check_output(command))
        self.packages = {one["name"]: one for one in metadata["packages"]}
        self.dependencies = {one["id"]: one["deps"] for one in metadata["resolve"]["nodes"]}

    def builds_of(self, package_id: str) -> list[Json]:
        return [one for one in self.libraries if one["package_id"] == package_id]

    def document(self, name: str) -> Json:
        package = self.packages[name]
        (library,) = self.builds_of(package["id"])
        script = self.scripts.get(package["id"], {})
        settings = ["madsim", *script.get("cfgs", []), *(f'feature="{one}"' for one in library["features"])]
        arguments = [f"--crate-name={library['target']['name']}", *(f"--cfg={one}" for one in settings)]
        # Build scripts have their own copies of some libraries. The crate's metadata names the ones that it uses.
        linked = subprocess.check_output(["rustc", "-Zls=root", file_of(library)], env=os.environ | UNSTABLE, text=True)
        arguments.append(f"-Ldependency={file_of(library).parent}")
        for one in self.dependencies[package["id"]]:
            files = [file for file in map(file_of, self.builds_of(one["pkg"])) if file.stem.removeprefix("lib") in linked]
            arguments += [f"--extern={one['name']}={file}" for file in files]
        variables = {
            "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
            "CARGO_PKG_VERSION": package["version"],
            "OUT_DIR": script.get("out_dir", ""),
        }
        return document(library["target"]["src_path"], arguments, variables | dict(script.get("env", [])))
