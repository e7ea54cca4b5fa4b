//! The login that commands use at nodes, and the errors when it is refused.
//!
//! The user is in the environment, or the password in a file that not all users may read; never on
//! the command line, which every user of a machine can read.

use crate::cli::common::secret;
use chainring::config::Cluster;
use chainring::files;
use chainring_client::Login;
use redis::RedisError;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The variable with the user's name. The default is `default`.
const USER: &str = "CHAINRING_USER";
/// The variable with the password.
const PASSWORD: &str = "CHAINRING_PASSWORD";
/// The variable that names a file with the password.
const PASSWORD_FILE: &str = "CHAINRING_PASSWORD_FILE";

/// Whether the environment's login is ignored.
static IS_IGNORED: AtomicBool = AtomicBool::new(false);

/// Makes all later connections of this process skip the login.
pub fn go_without() {
    IS_IGNORED.store(true, Relaxed);
}

/// The user and the password, if one is given.
///
/// # Errors
/// When the password cannot be read.
pub fn of(cluster: &Cluster) -> Result<Option<Login>, String> {
    if IS_IGNORED.load(Relaxed) {
        return Ok(None);
    }
    let (user, password) = (secret::word(USER)?, password()?);
    if password.is_none()
        && !cluster.users.is_empty()
        && user.as_ref().is_some_and(|it| it != "default")
    {
        return Err(format!(
            "{USER} has no effect without a password: set {PASSWORD} or {PASSWORD_FILE}"
        ));
    }
    let user = user.unwrap_or_else(|| "default".to_string());
    Ok(password.map(|(password, _)| Login { user, password }))
}

/// The start of the error message for a refused login.
const NOT_LET_IN: &str = "it refuses the login";

/// What a node's refusal of a user means; `None` for other errors.
pub fn explain(error: &RedisError) -> Option<String> {
    match error.code()? {
        "NOAUTH" => Some(format!("{NOT_LET_IN}: set {USER}, and {PASSWORD} or {PASSWORD_FILE}")),
        "WRONGPASS" => Some(format!("{NOT_LET_IN}: {}", wrong_password())),
        "NOPERM" => {
            Some(format!("the user lacks the `admin` permission in the cluster file: see {USER}"))
        }
        _ => None,
    }
}

/// The password and the variable that it is from.
fn password() -> Result<Option<(String, &'static str)>, String> {
    // A pipe can be read only once.
    static PIPED: OnceLock<String> = OnceLock::new();
    if let Some(password) = secret::variable(PASSWORD)? {
        return Ok(Some((password, PASSWORD)));
    }
    let Some(file) = secret::word(PASSWORD_FILE)? else { return Ok(None) };
    let file = files::resolve(Path::new(""), Path::new(&file));
    let password =
        PIPED.get().cloned().map_or_else(|| secret::in_file(PASSWORD_FILE, &file), Ok)?;
    if !file.is_file() {
        PIPED.get_or_init(|| password.clone());
    }
    Ok(Some((password, PASSWORD_FILE)))
}

/// Which variables to look at where a node refuses the user or the password.
fn wrong_password() -> String {
    let (password, from) = password().ok().flatten().unwrap_or((String::new(), PASSWORD));
    let mut why = format!("wrong user or password, see {USER} and {from}");
    if let Some(odd) = secret::oddity(&password) {
        why += &format!(". The password in {from} {odd}");
    }
    if from == PASSWORD && secret::word(PASSWORD_FILE).is_ok_and(|file| file.is_some()) {
        why += &format!(". {PASSWORD_FILE} is not read while {PASSWORD} is set");
    }
    why
}
