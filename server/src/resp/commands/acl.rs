//! `ACL`: shows the users. Users are defined in the cluster file, and no command changes them.

use super::command::CATEGORIES;
use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult, HELP, LOCAL};
use crate::resp::syntax::{Argument, Kind};
use crate::resp::words::{SYNTAX, printable};
use chainring_commands::Reply;

const ROW: Command = Command { flags: LOCAL, group: "server", since: "6.0.0", ..Command::NEW };

pub(super) const ACL: Command = Command {
    name: "ACL",
    arity: -2,
    summary: "Shows users and their permissions.",
    differs: Some(("ACL", "read-only: users are defined in the cluster file")),
    subcommands: &[CAT, GENPASS, LIST, USERS, WHOAMI, HELP],
    ..ROW
};

const CAT: Command = Command {
    name: "CAT",
    arity: -2,
    summary: "Lists the command categories, or the commands in one category.",
    arguments: &[Argument::new("category", Kind::Text).optional()],
    run: cat,
    ..ROW
};

const GENPASS: Command = Command {
    name: "GENPASS",
    arity: -2,
    summary: "Returns a random password in hex digits, of 256 bits by default.",
    arguments: &[Argument::new("bits", Kind::Integer).optional()],
    run: random_password,
    ..ROW
};

const LIST: Command = Command {
    name: "LIST",
    arity: 2,
    flags: ADMIN,
    summary: "Lists the users and their rules, without passwords.",
    run: |call| Ok(Action::Reply(texts(call.shared.guard.rules()))),
    ..ROW
};

const USERS: Command = Command {
    name: "USERS",
    arity: 2,
    flags: ADMIN,
    summary: "Lists the user names.",
    run: |call| Ok(Action::Reply(texts(call.shared.guard.names()))),
    ..ROW
};

const WHOAMI: Command = Command {
    name: "WHOAMI",
    arity: 2,
    summary: "Returns the name of this connection's user.",
    run: |call| {
        let user = call.client.user();
        Ok(Action::Reply(user.map_or(Reply::Nil, |user| Reply::text(user.name()))))
    },
    ..ROW
};

fn random_password(call: &mut Call<'_>) -> CommandResult {
    let bits = match call.words.len() {
        2 => 256,
        3 => call.integer(2)?,
        _ => return Err(SYNTAX),
    };
    let Ok(bits @ 1..=4096) = usize::try_from(bits) else {
        return Err(Reply::error(
            "ERR ACL GENPASS argument must be the number of bits, from 1 to 4096",
        ));
    };
    let mut digits = vec![0; bits.div_ceil(4)];
    getrandom::fill(&mut digits)
        .map_err(|_| Reply::error("ERR the system gave no random bytes"))?;
    digits.iter_mut().for_each(|it| *it = b"0123456789abcdef"[usize::from(*it % 16)]);
    Ok(Action::Reply(Reply::bulk(digits)))
}

fn cat(call: &mut Call<'_>) -> CommandResult {
    let names = match &call.words[2..] {
        [] => CATEGORIES.map(str::to_string).to_vec(),
        [category] => {
            let known = CATEGORIES.iter().find(|it| it.as_bytes().eq_ignore_ascii_case(category));
            let Some(known) = known else {
                let category = printable(category, 128);
                return Err(Reply::Error(format!("ERR Unknown category '{category}'").into()));
            };
            call.table
                .rows()
                .filter(|(_, command)| command.categories().contains(known))
                .map(|it| it.0)
                .collect()
        }
        _ => {
            let name = printable(call.words[1], 128);
            let text = format!(
                "ERR unknown subcommand or wrong number of arguments for '{name}'. Try ACL HELP."
            );
            return Err(Reply::Error(text.into()));
        }
    };
    Ok(Action::Reply(texts(names)))
}

fn texts(of: Vec<String>) -> Reply {
    Reply::Array(of.iter().map(Reply::text).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn whoever_says_nothing_is_the_default_user() {
        assert_eq!(reply_to("ACL WHOAMI"), format!("{:?}", Reply::text("default")));
        let rules =
            Reply::text("user default on nopass ~* &* -@all +@connection +@read +@write +@admin");
        assert_eq!(reply_to("ACL LIST"), format!("{:?}", Reply::Array(vec![rules])));
        assert!(reply_to("ACL SETUSER x on").contains("left out on purpose"));
    }

    #[test]
    fn a_category_lists_its_commands() {
        assert_eq!(reply_to("ACL CAT HyperLogLog").matches("Bulk").count(), 3);
        assert_eq!(reply_to("ACL CAT wat"), "ERR Unknown category 'wat'");
        let number = "ERR unknown subcommand or wrong number of arguments for 'cat'. Try ACL HELP.";
        assert_eq!(reply_to("ACL cat a b"), number);
    }

    #[test]
    fn what_only_operators_do_is_dangerous_and_the_rest_is_not() {
        let of = |category| {
            let of = crate::resp::commands::OF_RING
                .rows()
                .filter(|(_, command)| command.categories().contains(&category));
            of.map(|(name, _)| name).collect::<Vec<_>>()
        };
        assert_eq!(
            of("dangerous"),
            [
                "flushall",
                "flushdb",
                "acl|list",
                "acl|users",
                "client|kill",
                "client|list",
                "client|no-evict",
                "client|unblock",
                "chainring|backup",
                "chainring|join",
                "chainring|leave",
                "chainring|forceremove",
                "chainring|reform",
                "chainring|rebootstrap",
                "chainring|beginanew",
                "chainring|coordinators",
                "chainring|recover",
                "chainring|chains",
                "chainring|move",
                "chainring|cancelmove",
                "chainring|closechain",
                "chainring|acceptloss",
                "chainring|giveupvoters",
                "chainring|beginchange",
                "chainring|begintask",
                "chainring|outcome",
                "config|resetstat",
                "monitor",
                "slowlog|get",
                "slowlog|len",
                "slowlog|reset",
            ]
        );
        assert!(of("read").contains(&"getset".to_string()), "it tells the value before");
    }
}
