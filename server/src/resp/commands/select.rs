//! `SELECT`: switches the connection to another database.

use crate::resp::command::{Action, Call, Command, CommandResult, LOCAL};
use crate::resp::syntax::{Argument, Kind};
use chainring_commands::Reply;

pub(super) const SELECT: Command = Command {
    name: "SELECT",
    arity: 2,
    flags: LOCAL,
    group: "connection",
    summary: "Selects one of the databases 0 to 15.",
    arguments: &[Argument::new("index", Kind::Integer)],
    run: select,
    ..Command::NEW
};

fn select(call: &mut Call<'_>) -> CommandResult {
    let db = u8::try_from(call.integer(1)?).ok().filter(|db| *db < call.shared.databases());
    call.settings.select(call.client, db.ok_or(Reply::error("ERR DB index is out of range"))?);
    Ok(Action::Reply(Reply::OK))
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn there_are_sixteen_databases() {
        assert_eq!(reply_to("SELECT 15"), r#"Simple("OK")"#);
        assert_eq!(reply_to("SELECT 16"), "ERR DB index is out of range");
        assert_eq!(reply_to("SELECT x"), "ERR value is not an integer or out of range");
    }
}
