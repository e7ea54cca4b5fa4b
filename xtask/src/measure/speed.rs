//! Runs `chainring bench` with a wide set of loads. The machine has to be idle.
//!
//! ```sh
//! cargo xtask measure speed [--out DIRECTORY] [--into FILE] [PART...]
//! ```
//!
//! The tables of each part are printed, and kept in the directory (`target/speed`) with their data
//! and a page of charts. `--into` also puts them under the heading `### TITLE` of a Markdown file.

use crate::{program, root};
use chainring_examples::Anything;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A name for its files, its title, and the options of `chainring bench`.
type Part = (&'static str, &'static str, &'static str);

/// What is measured.
const PARTS: [Part; 13] = [
    (
        "stores",
        "Beside etcd and Redis",
        "--protocol chain,ring --against etcd,redis --clients 1,64 --reads 0,50,100",
    ),
    (
        "pipelines",
        "Sixteen operations at once",
        "--protocol chain,ring --against redis --clients 50 --pipeline 16 --reads 0,100 --keys 100000",
    ),
    ("lengths", "What a node costs", "--nodes 1,2,3,5,7 --clients 1,64 --reads 0,100 --seconds 1"),
    (
        "settings",
        "What a trace costs, and what a second loop gives",
        "--against traced,two-loops --clients 64 --reads 0,100",
    ),
    ("few", "Ten thousand keys", "--clients 64 --reads 0,100"),
    ("many", "Ten million keys", "--clients 64 --reads 0,100 --keys 10000000"),
    ("seed", "Chains under more and more updates", "--preset seed"),
    ("generator", "The load generator", "--preset generator"),
    (
        "peers",
        "Beside Redis and Valkey",
        "--against peers --seconds 1 --fill-log --protocol chain,ring --load lone-writes,writes,hot-key,reads",
    ),
    (
        "pipelined",
        "Pipelines beside Redis and Valkey",
        "--against peers --seconds 1 --fill-log --protocol chain,ring --load pipelined-writes,pipelined-reads --keys 100000",
    ),
    (
        "commands",
        "Each write of redis-benchmark",
        "--against redis --seconds 1 --clients 64 --keys 30000 --commands set,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,mset,lock",
    ),
    (
        "applications",
        "What applications send",
        "--against peers --no-wait --one-address --clients 32 --seconds 1 --commands hgetall,lrange,zrange,zrank,eval,publish",
    ),
    (
        "large",
        "Values of 16 KiB",
        "--against peers --no-wait --one-address --clients 32 --seconds 1 --commands set,get --value 16384 --keys 1000",
    ),
];

/// Runs one part, and returns its command and its tables.
fn measure(program: &Path, (name, title, options): Part, dir: &Path) -> Anything<String> {
    eprintln!("{title}: chainring bench {options}");
    let file = |ending: &str| dir.join(name).with_extension(ending);
    let mut command = Command::new(program);
    command.arg("bench").args(options.split(' ')).arg("--json").arg(file("json"));
    if name != "generator" {
        command.arg("--html").arg(file("html"));
    }
    let out = command.stderr(Stdio::inherit()).output()?;
    if !out.status.success() {
        return Err(format!("`chainring bench {options}` failed").into());
    }
    let said = String::from_utf8(out.stdout)?;
    let said = format!("```sh\nchainring bench {options}\n```\n\n{}\n", said.trim_end());
    fs::write(file("md"), &said)?;
    Ok(said)
}

/// The text with what stands under a title replaced.
fn with_part(text: &str, title: &str, part: &str) -> Option<String> {
    let head = format!("\n### {title}\n");
    let (before, rest) = text.split_once(&head)?;
    let next = ["\n## ", "\n### "].iter().filter_map(|head| rest.find(head)).min();
    let after = next.map_or("", |next| &rest[next..]);
    Some(format!("{before}{head}\n{}\n{after}", part.trim()))
}

/// The parts of these names; all, if there are none.
fn chosen(names: &[String]) -> Result<Vec<Part>, String> {
    if names.is_empty() {
        return Ok(PARTS.to_vec());
    }
    let all = PARTS.map(|(name, ..)| name).join(", ");
    let find = |name: &String| {
        let part = PARTS.into_iter().find(|(known, ..)| known == name);
        part.ok_or_else(|| format!("there is no part `{name}`; choose of {all}"))
    };
    names.iter().map(find).collect()
}

/// Measures, and prints the figures.
pub fn run(mut arguments: &[String]) -> Anything<()> {
    let (mut dir, mut page) = (root().join("target/speed"), None);
    while let [option, value, rest @ ..] = arguments {
        match option.as_str() {
            "--out" => dir = PathBuf::from(value),
            "--into" => page = Some(value),
            _ => break,
        }
        arguments = rest;
    }
    let parts = chosen(arguments)?;
    let changed = |page: &str, title: &str, part: &str| -> Anything<String> {
        let text = fs::read_to_string(page).map_err(|why| format!("{page}: {why}"))?;
        let text = with_part(&text, title, part);
        Ok(text.ok_or_else(|| format!("{page} has no heading `### {title}`; add it"))?)
    };
    // What cannot be written in the end is better known now.
    if let Some(page) = page {
        parts.iter().try_for_each(|(_, title, _)| changed(page, title, "").map(drop))?;
    }
    fs::create_dir_all(&dir)?;
    let program = program()?;
    for part @ (_, title, _) in parts {
        let said = measure(&program, part, &dir)?;
        println!("### {title}\n\n{said}");
        if let Some(page) = page {
            fs::write(page, changed(page, title, &said)?)?;
        }
    }
    eprintln!("tables, data and charts are in {}", dir.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_replaced_and_nothing_else() {
        let text = |one, two| format!("## Speed\n\n### 1\n\n{one}\n\n### 2\n\n{two}\n\n## More\n");
        let old = text("Old.", "Old.");
        assert_eq!(with_part(&old, "1", "New.\n\n"), Some(text("New.", "Old.")));
        assert_eq!(with_part(&old, "2", "New."), Some(text("Old.", "New.")));
        assert_eq!(with_part("\n### 1\n\nOld.\n", "1", "New.").unwrap(), "\n### 1\n\nNew.\n");
        assert_eq!(with_part(&old, "3", "New."), None);
    }

    #[test]
    fn parts_are_chosen_by_name() {
        assert_eq!(chosen(&[]).unwrap(), PARTS);
        assert_eq!(chosen(&["seed".into()]).unwrap(), [PARTS[6]]);
        assert!(chosen(&["sead".into()]).unwrap_err().contains("no part `sead`; choose of stores"));
    }
}
