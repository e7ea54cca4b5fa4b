//! `AUTH`: logs a client in.
//!
//! A password that was verified before is accepted at once. Any other is hashed on a separate
//! thread. The connection executes nothing meanwhile, because the result decides whether the rest
//! of a pipeline is allowed.

use crate::resp::client::Client;
use crate::resp::command::{Action, Call, Command, CommandResult, InMulti, OPEN};
use crate::resp::guard::{Authenticator, CacheLookup};
use crate::resp::password::LONGEST;
use crate::resp::secrets::Secrets;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::DEFAULT;
use crate::resp::words::SYNTAX;
use chainring_commands::Reply;
use std::sync::Arc;

pub(super) const AUTH: Command = Command {
    name: "AUTH",
    arity: -2,
    flags: OPEN,
    group: "connection",
    in_multi: InMulti::Refused,
    secrets: Secrets::Arguments,
    summary: "Logs in as a user of the cluster file; `default` if no name is given.",
    differs: Some((
        "AUTH, HELLO AUTH",
        "users are defined in the cluster file; attempts are delayed after a wrong password",
    )),
    arguments: &[
        Argument::new("username", Kind::Text).optional(),
        Argument::new("password", Kind::Text),
    ],
    run: auth,
    ..Command::NEW
};

const NO_PASSWORD: Reply = Reply::error(
    "ERR AUTH <password> called without any password configured for the default user. Are you sure \
     your configuration is correct?",
);

fn auth(call: &mut Call<'_>) -> CommandResult {
    let login = match &call.words[1..] {
        [_] if call.shared.guard.is_open() => return Err(NO_PASSWORD),
        [password] => Login::new(DEFAULT.as_bytes(), password),
        [user, password] => Login::new(user, password),
        _ => return Err(SYNTAX),
    };
    login.then(call, |_| Reply::OK)
}

/// The length to which a user name or password is truncated: one byte over the maximum, so that
/// overlong input stays invalid.
const KEPT: usize = LONGEST + 1;

/// Credentials that a client has sent.
pub(super) struct Login {
    user: Vec<u8>,
    password: Vec<u8>,
}

impl Login {
    /// Copies the credentials, truncated to bound their memory while they wait for verification.
    pub(super) fn new(user: &[u8], password: &[u8]) -> Self {
        let [user, password] = [user, password].map(|word| word[..word.len().min(KEPT)].to_vec());
        Login { user, password }
    }

    /// Logs the client in if the password is right, and then calls `reply`.
    pub(super) fn then(
        self,
        call: &Call<'_>,
        reply: impl FnOnce(&Client) -> Reply + Send + 'static,
    ) -> CommandResult {
        let guard: &Authenticator = &call.shared.guard;
        if let CacheLookup::Hit(user) = guard.lookup_cached(call.client, &self.user, &self.password)
        {
            guard.admit(call.client, &user)?;
            return Ok(Action::Reply(reply(call.client)));
        }
        let client = Arc::clone(call.client);
        Action::exclusive(|_, shared| async move {
            match shared.guard.verify_password(&client, &self.user, self.password).await {
                Ok(()) => reply(&client),
                Err(refused) => refused,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn without_users_any_password_is_that_of_the_default_one() {
        assert_eq!(reply_to("AUTH default x"), r#"Simple("OK")"#);
        assert_eq!(reply_to("AUTH me x"), "alone", "it takes as long as for a user that there is");
        assert!(reply_to("AUTH x").starts_with("ERR AUTH <password> called without any password"));
        assert_eq!(reply_to("AUTH a b c"), "ERR syntax error");
    }
}
