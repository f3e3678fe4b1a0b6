//! Each store must select the same messages as `Matcher::matches`.

use anyhow::{Result, ensure};
use quire_events::projections::Operator::{self, *};
use quire_events::projections::{AggregateId, Matcher, Message};
use serde_json::{Value, json};

use super::bank::{Subject, change, deposit};

pub const OPERATORS: [Operator; 6] =
    [Equals, NotEquals, GreaterThan, GreaterThanEquals, LowerThan, LowerThanEquals];

fn list(json: &str) -> Vec<Value> {
    serde_json::from_str(json).unwrap()
}

/// Returns a matcher for each value with each operator that is allowed for it.
fn matchers(key: &str, values: &[Value]) -> Vec<Matcher> {
    let each = |it: &Value| OPERATORS.map(|op| Matcher::default().with(key, op, it.clone()));
    values.iter().flat_map(each).filter(|it| it.check().is_ok()).collect()
}

/// Appends the messages, and lists the matchers for which the store selects others.
async fn compare(it: &Subject, messages: &[Message], matchers: &[Matcher]) -> Result<()> {
    it.append(messages).await?;
    let mut differences = Vec::new();
    for matcher in matchers {
        let given = &matcher.constraints()[0];
        let label = format!("{:?} {} {}", given.field, given.operator.sql(), given.value);
        match it.numbers(1, None, matcher).await {
            Ok(found) => {
                let differs = |(it, no): &(&Message, u64)| {
                    found.contains(no) != matcher.matches(&it.metadata)
                };
                let wrong = messages.iter().zip(1..).filter(differs);
                let wrong = Vec::from_iter(wrong.map(|(it, _)| json!(it.metadata).to_string()));
                let text = format!("{label} is wrong for {}", wrong.join(" "));
                differences.extend((!wrong.is_empty()).then_some(text));
            }
            Err(error) => differences.push(format!("{label}: {error}")),
        }
    }
    ensure!(differences.is_empty(), "{}", differences.join("\n"));
    Ok(())
}

fn messages_with(values: &[Value]) -> Vec<Message> {
    let messages = values.iter().map(|it| deposit(1).with_metadata("k", it.clone()));
    messages.chain([deposit(1)]).collect()
}

/// All operators meet values that SQL likes to confuse, in JSON and in an aggregate's columns.
pub async fn values_match_as_in_memory(it: Subject) -> Result<()> {
    let values = list(
        r#"[0, -0.0, 1, 1.0, -1, -1.5, 0.1, 0.30000000000000004, 0.3, 2, 10, true, false, null,
        "1", "10", "1.0", "true", "null", "", " ", "a", "a ", "A", "a\t", "é", "e\u0301", "ß", "😀",
        "\uffff", "%", "'\"\\", "[1]", [1], ["a"], [], {"k": 1}]"#,
    );
    let (mut messages, mut all) = (messages_with(&values), matchers("k", &values));
    let id: AggregateId = "aaaaaaaa-0000-4000-8000-000000000000".parse()?;
    messages.extend([1, 2, 10].map(|version| change(id, version)));
    let ids = [json!(id.to_string()), json!(id.to_string().to_uppercase()), json!("x"), json!(0)];
    all.extend(matchers("_aggregate_id", &ids));
    all.extend(matchers("_aggregate_type", &list(r#"["account", "account ", "Account", 0]"#)));
    all.extend(matchers("_aggregate_version", &list(r#"[2, 2.0, 1.5, -1, "2", true]"#)));
    compare(&it, &messages, &all).await
}

/// All operators meet numbers at the limits of integers and floats.
pub async fn large_numbers_match_as_in_memory(it: Subject) -> Result<()> {
    let values = list(
        "[9007199254740992, 9007199254740993, 9007199254740992.0, -9007199254740993,
        9223372036854775806, 9223372036854775807, -9223372036854775808, 9223372036854775808,
        18446744073709551614, 18446744073709551615, 1e300, -1e300, 1e-300, 0,
        2147483648, 4294967295, 4294967296, 1766865600000, -4294967296]",
    );
    compare(&it, &messages_with(&values), &matchers("k", &values)).await
}

/// A key is only a key, even if it looks like SQL, a JSON path or an index.
pub async fn any_key_matches_only_itself(it: Subject) -> Result<()> {
    let keys = list(
        r#"["a", "A", "a ", "a.b", "a[0]", "$", "$.a", "*", "**", "'", "\"", "a\"b", "\\", "a\\",
        "\\u0061", "", " ", "0", "-1", "007", "?1", "$1", "?", "%", "é", "😀", "a\nb", "\u0001",
        "a/b", "{a}", "-a", "a-b", "x' OR '1'='1", "\"; DROP TABLE ev_event; --",
        "_AGGREGATE_ID"]"#,
    );
    let nested = [json!({ "b": 1 }), json!([1])].map(|it| deposit(1).with_metadata("a", it));
    let (mut messages, mut all) = (Vec::from(nested), Vec::new());
    for key in keys.iter().filter_map(Value::as_str) {
        messages.extend([json!(1), json!("x")].map(|it| deposit(1).with_metadata(key, it)));
        all.push(Matcher::default().with(key, Equals, 1));
        all.push(Matcher::default().with(key, NotEquals, "y"));
    }
    compare(&it, &messages, &all).await
}
