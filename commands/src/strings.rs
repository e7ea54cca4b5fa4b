//! String commands.

use crate::context::Context;
use crate::error::Result;
use crate::layout::Value;
use crate::notify::Class;
use crate::reply::Reply;
use crate::spec::Spec;

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("string", "get", 2, "readonly fast", get).doc("1.0.0", "key", "Returns a string."),
    Spec::new("string", "set", 3, "write denyoom", set).doc("1.0.0", "key value", "Sets a string."),
];

fn get(context: &mut Context, words: &[&[u8]]) -> Result {
    Ok(Reply::bulk_or_nil(context.string(words[1])?))
}

fn set(context: &mut Context, words: &[&[u8]]) -> Result {
    context.store(words[1], &Value::string(words[2], None))?;
    context.notify(Class::String, "set", words[1])?;
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests {
    use crate::testing::Store;

    #[test]
    fn a_string_is_read_as_it_was_set() {
        Store::new().check(&[("GET k", "nil"), ("SET k 'a b'", "OK"), ("GET k", "\"a b\"")]);
    }
}
