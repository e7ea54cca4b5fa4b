//! What to write instead, for the mistakes in a cluster file that the TOML parser finds.

use super::File;
use super::names::{Alias, Names};

/// The tables of the file, by their plain names; the first stands for the keys above all of them.
pub(super) const TABLES: [&str; 9] = [
    "",
    "[timeouts]",
    "[ring]",
    "[clients]",
    "[limits]",
    "[tls]",
    "[[user]]",
    "[[node]]",
    "[highest-ids]",
];

/// The older names of tables.
const OLDER_TABLES: [&str; 2] = ["[door]", "[given-out]"];

/// The parser's message about the byte `at` of a text, with the remedy where one is known.
pub(super) fn explain(text: &str, at: usize, message: &str) -> String {
    let start = text.get(..at).and_then(|before| before.rfind('\n')).map_or(0, |end| end + 1);
    let line = text[start..].lines().next().unwrap_or_default();
    let names = Names::of(text);
    if let Some(instead) = of_alias(message, &names) {
        return instead;
    }
    let hint = match super::document::as_plain_toml(text).parse::<toml::Table>() {
        Ok(_) => of_meaning(line, message, &names),
        Err(_) => of_syntax(line, message),
    };
    hint.map_or_else(|| message.to_string(), |hint| format!("{message}; {hint}"))
}

/// Rewords a parser message that uses only a key's older name.
fn of_alias(message: &str, names: &Names) -> Option<String> {
    if message == "missing field `door`" {
        return Some(format!("missing field `{}`", names.written("listener")));
    }
    let key = message.strip_prefix("duplicate field `")?.strip_suffix('`')?;
    let Alias { plain, older, .. } = names.doubled(key)?;
    Some(format!("`{plain}` and `{older}` are two names for the same setting: keep only one"))
}

/// Returns a hint for a line that is not valid TOML.
fn of_syntax(line: &str, message: &str) -> Option<String> {
    let code = line.split('#').next().unwrap_or_default();
    if code.contains(['“', '”', '„', '‘', '’']) {
        return Some("the line has typographic quotes: write straight ones (\")".to_string());
    }
    let is_invisible = |c: &char| {
        (c.is_whitespace() && !c.is_ascii()) || matches!(c, '\u{200b}' | '\u{feff}' | '\u{1a}')
    };
    if let Some(invisible) = code.chars().find(is_invisible) {
        let number = u32::from(invisible);
        return Some(format!("the line has the invisible character U+{number:04X}: remove it"));
    }
    if code.trim_start().starts_with([';', '/']) {
        return Some("a comment begins with #".to_string());
    }
    if message.contains("duplicate") {
        return code.trim().starts_with('[').then(|| of_table(code)).flatten();
    }
    let Some((key, value)) = code.split_once('=') else {
        return code.contains(':').then(|| "write `key = value`, not `key: value`".to_string());
    };
    let (key, value) = (key.trim(), value.trim());
    if value.is_empty() || value.starts_with(['"', '\'', '[', '{']) {
        return None;
    }
    if ["true", "false", "yes", "no", "on", "off"].contains(&&*value.to_lowercase()) {
        return Some("a boolean is `true` or `false`, in lower case".to_string());
    }
    // Hide a password, since the message is logged.
    let value = if key == "password" { "…" } else { value };
    Some(format!(
        "anything but a plain number goes in quotes, such as text, a duration (\"300 \
         milliseconds\") or a size: {key} = \"{value}\""
    ))
}

/// Returns a hint for a line that is valid TOML, but not valid at its place in a cluster file.
fn of_meaning(line: &str, message: &str, names: &Names) -> Option<String> {
    if let Some(rest) = message.strip_prefix("unknown field `") {
        return of_key(rest.split('`').next()?, names);
    }
    if line.trim_start().starts_with('[') {
        return message.starts_with("invalid type").then(|| of_table(line)).flatten();
    }
    let hint = if message.contains("socket address") {
        "a node listens at an IP address and a port, such as \"0.0.0.0:6380\" or \"[::]:6380\""
    } else if message.ends_with("expected a sequence") {
        "write a list, such as [\"one\", \"another\"]"
    } else if message.ends_with("expected a string") {
        "write the value in quotes"
    } else if message.ends_with("expected a boolean") {
        "write true or false, without quotes"
    } else if ["u8", "u32", "u64", "usize"].iter().any(|kind| message.ends_with(kind)) {
        "write a whole number in the key's range, without quotes or a unit"
    } else {
        return None;
    };
    Some(hint.to_string())
}

/// Returns a hint for a table header with the wrong number of brackets.
fn of_table(header: &str) -> Option<String> {
    let name = |header: &str| header.trim().trim_matches(['[', ']']).to_string();
    let right = TABLES.iter().chain(&OLDER_TABLES).find(|table| name(table) == name(header))?;
    (*right != header.trim()).then(|| format!("write {right}"))
}

/// Returns a hint for an unknown key: its right table and spelling.
fn of_key(key: &str, names: &Names) -> Option<String> {
    let spelled = key.to_lowercase().replace('_', "-");
    let has = |table: &&&str| {
        let tried = toml::from_str::<File>(&format!("{table}\n{spelled:?} = 0"));
        !tried.is_err_and(|error| error.message().starts_with("unknown field"))
    };
    let place = match *TABLES.iter().find(has)? {
        "" => "at the top of the file, above the first table".to_string(),
        table if table.starts_with("[[") => format!("under {table}"),
        table => format!("under [{}]", names.written(table.trim_matches(['[', ']']))),
    };
    Some(match spelled == key {
        true => format!("`{key}` belongs {place}"),
        false => format!("it is spelled `{spelled}`, and belongs {place}"),
    })
}

#[cfg(test)]
mod tests {
    use crate::config::Cluster;

    fn file(top: &str, end: &str) -> String {
        format!(
            "cluster = 1\nprotocol = \"chain\"\n{top}\n[[node]]\nid = 1\nudp = \"127.0.0.1:1\"\n\
             resp = \"127.0.0.1:2\"\nreplica = 0\ngateway = 1\ndoor = 2\n{end}\n"
        )
    }

    #[test]
    fn every_duration_and_size_takes_a_unit() {
        let plain = "mtu = 16384\nretain-bytes = 64000000\n[timeouts]\nheartbeat = 60\n\
                     lease = 500\ngrant = 1000\nsuspect = 1500\n[door]\nwaiting-mib = 8\n\
                     memory-mib = 1024\nunfinished-after = 120";
        let units = "mtu = '16KiB'\nretain-bytes = '64MB'\n[timeouts]\nheartbeat = '60 ms'\n\
                     lease = '0.5s'\ngrant = '1s'\nsuspect = '1s 500ms'\n[door]\n\
                     waiting-mib = '8MiB'\nmemory-mib = '1 GiB'\nunfinished-after = '2min'";
        let parse = |top| Cluster::parse(&file(top, "")).unwrap();
        assert_eq!(parse(units), parse(plain));
        let ring = file("[ring]\nreform-after = '1h'", "").replace("chain", "ring");
        assert_eq!(Cluster::parse(&ring).unwrap().ring.reform_after, 3600);
    }

    #[test]
    fn usual_mistakes_are_told_what_to_write() {
        for (text, line, hint) in [
            (file("[timeouts]\nsuspect = 400ms", ""), 4, "suspect = \"400ms\""),
            (file("retain-bytes = 64 MB", ""), 3, "retain-bytes = \"64 MB\""),
            (file("retain-bytes = 'much'", ""), 3, "a whole number of bytes"),
            (file("", "min-copies = 1"), 11, "belongs at the top of the file"),
            (file("suspect = 400", ""), 3, "belongs under [timeouts]"),
            (file("min_copies = 1", ""), 3, "it is spelled `min-copies`"),
            (file("", "dir = “data”"), 11, "typographic quotes"),
            (file("loops\u{a0}= 2", ""), 3, "U+00A0"),
            (file("loops: 2", ""), 3, "`key = value`"),
            (file("// ours", ""), 3, "begins with #"),
            (file("loops = '2'", ""), 3, "without quotes"),
            (file("sealed = False", ""), 3, "in lower case"),
            (file("", "[user]\nname = 'default'"), 11, "write [[user]]"),
            (file("", "[[user]]\nname = 'default'\nmay = 'read'"), 13, "write a list"),
            (file("", "[[user]]\npassword = secret"), 12, "password = \"…\""),
            (file("", "").replace("127.0.0.1:2", "localhost"), 7, "a host name or an IP"),
        ] {
            let said = Cluster::parse(&text).unwrap_err().to_string();
            assert!(said.contains(&format!("line {line}: ")) && said.contains(hint), "{said}");
        }
    }
}
