//! As much of a POSIX shell as the commands in the runbooks and in the product's messages need.

use std::io::{self, ErrorKind};

use sim_world::{Kind, Tree};

/// Runs commands that are joined by `&&`, and then syncs the disk.
pub fn run(tree: &mut Tree, line: &str) -> io::Result<()> {
    let done = line.split(" && ").try_for_each(|command| {
        let command = substitute(tree, command)?;
        let words: Vec<String> = command.split_whitespace().flat_map(|word| expand(tree, word)).collect();
        execute(tree, &words.iter().map(String::as_str).collect::<Vec<_>>())
    });
    tree.sync();
    done
}

fn substitute(tree: &Tree, command: &str) -> io::Result<String> {
    let call = command
        .split_once("\"$(realpath ")
        .and_then(|(before, rest)| Some((before, rest.split_once(")\"")?)));
    call.map_or(Ok(command.to_owned()), |(before, (path, after))| {
        Ok([before, &tree.canonical(path)?, after].concat())
    })
}

/// Expands `FOLDER/*` and `FOLDER/*.*`.
fn expand(tree: &Tree, word: &str) -> Vec<String> {
    let Some((folder, pattern)) = word.split_once("/*") else { return vec![word.to_owned()] };
    let names = tree.list(folder).unwrap_or_default().into_iter();
    let found: Vec<String> = names
        .filter(|name| pattern.is_empty() || name.contains('.'))
        .map(|name| format!("{folder}/{name}"))
        .collect();
    if found.is_empty() { vec![word.to_owned()] } else { found }
}

fn execute(tree: &mut Tree, words: &[&str]) -> io::Result<()> {
    match words {
        ["mkdir", "-p", path] => tree.create_folders(path),
        ["mkdir", path] => tree.create(path, Kind::Folder).map(drop),
        ["rm", "-rf", paths @ ..] => paths.iter().try_for_each(|path| remove(tree, path)),
        ["echo", text, ">", path] => {
            remove(tree, path).and_then(|()| tree.create_file(path, text.as_bytes().into()))
        }
        ["ln", "-sfn", target, path] => {
            // Fails for a folder with files, as the link would be created inside it.
            tree.remove(path)
                .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
            tree.create(path, Kind::Link((*target).to_owned())).map(drop)
        }
        ["mv", paths @ .., to] => {
            paths.iter().try_for_each(|from| tree.rename(from, &destination(tree, from, to)))
        }
        ["cp", mode @ ("-a" | "-rL"), paths @ .., to] => {
            paths.iter().try_for_each(|from| copy(tree, from, &destination(tree, from, to), *mode == "-rL"))
        }
        _ => Err(io::Error::other("command not found")),
    }
}

fn destination(tree: &Tree, from: &str, to: &str) -> String {
    let name = from.rsplit('/').next().unwrap_or(from);
    if tree.list(to).is_ok() { format!("{to}/{name}") } else { to.to_owned() }
}

fn remove(tree: &mut Tree, path: &str) -> io::Result<()> {
    let Ok(inode) = tree.find_link(path) else { return Ok(()) };
    if *tree.kind(inode) == Kind::Folder {
        tree.list(path)?.iter().try_for_each(|name| remove(tree, &format!("{path}/{name}")))?;
    }
    tree.remove(path)
}

fn copy(tree: &mut Tree, from: &str, to: &str, follows: bool) -> io::Result<()> {
    match tree.kind(if follows { tree.find(from)? } else { tree.find_link(from)? }).clone() {
        Kind::File => tree.create_file(to, tree.read(from)?),
        link @ Kind::Link(_) => tree.create(to, link).map(drop),
        Kind::Folder => {
            tree.create(to, Kind::Folder)?;
            let names = tree.list(from)?;
            names
                .iter()
                .try_for_each(|name| copy(tree, &format!("{from}/{name}"), &format!("{to}/{name}"), follows))
        }
    }
}
