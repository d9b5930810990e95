"""rustdoc's JSON for the crates of the workspace.

`cargo doc` would compile many dependencies again, with other features. So rustdoc runs directly, on the metadata that
the lints of .ci/run have left behind.
"""

import json
import os
import subprocess
from pathlib import Path

from signatures import Json


def document(source: str, arguments: list[str], variables: dict[str, str]) -> Json:
    command = ["rustdoc", source, "--edition=2024", "--crate-type=lib", "--cap-lints=allow", "-Zunstable-options"]
    # Without private items, a public type that has no public path would be missing.
    command += ["--output-format=json", "--document-hidden-items", "--document-private-items", "-o", "-", *arguments]
    return json.loads(subprocess.check_output(command, env=os.environ | variables | {"RUSTC_BOOTSTRAP": "1"}))


class Workspace:
    def __init__(self, features: list[str]) -> None:
        lints = ["cargo", "clippy", "--workspace", "--all-targets", "--message-format=json-render-diagnostics"]
        output = subprocess.check_output([*lints, *features, "--", "-D", "warnings"])
        messages = [json.loads(line) for line in output.splitlines()]
        self.scripts = {one["package_id"]: one for one in messages if one["reason"] == "build-script-executed"}
        artifacts = [one for one in messages if one["reason"] == "compiler-artifact" and not one["profile"]["test"]]
        # Build scripts have their own copies of some libraries, which begin with an rlib.
        self.libraries = {
            one["package_id"]: one
            for one in artifacts
            if {"lib", "rlib", "proc-macro"} & set(one["target"]["kind"]) and not one["filenames"][0].endswith(".rlib")
        }
        host = subprocess.check_output(["rustc", "--print=host-tuple"], text=True).strip()
        command = ["cargo", "metadata", "--format-version=1", f"--filter-platform={host}", *features]
        metadata = json.loads(subprocess.check_output(command))
        self.packages = {one["name"]: one for one in metadata["packages"]}
        self.dependencies = {one["id"]: one["deps"] for one in metadata["resolve"]["nodes"]}

    def document(self, name: str) -> Json:
        package = self.packages[name]
        library, script = self.libraries[package["id"]], self.scripts.get(package["id"], {})
        settings = ["madsim", *script.get("cfgs", []), *(f'feature="{one}"' for one in library["features"])]
        arguments = [f"--crate-name={library['target']['name']}", *(f"--cfg={one}" for one in settings)]
        arguments.append(f"-Ldependency={Path(library['filenames'][0]).parent}")
        for one in self.dependencies[package["id"]]:
            if one["pkg"] in self.libraries and any(use["kind"] is None for use in one["dep_kinds"]):
                arguments.append(f"--extern={one['name']}={self.libraries[one['pkg']]['filenames'][0]}")
        variables = {
            "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent),
            "CARGO_PKG_VERSION": package["version"],
            "OUT_DIR": script.get("out_dir", ""),
        }
        return document(library["target"]["src_path"], arguments, variables | dict(script.get("env", [])))
