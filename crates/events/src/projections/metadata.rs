//! Metadata of messages, and matchers that select by it.
//!
//! *Invariant*: a constraint matches only a value of its own kind: number, text or boolean. So a
//! missing key matches no operator, not even `!=`. Every store follows this rule.

use std::cmp::Ordering;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use super::error::Error;

/// Most constraints of a matcher.
const CONSTRAINTS_MAX: usize = 100;

/// Keys with JSON values. It never changes, and is cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata(Arc<Map<String, Value>>);

impl Metadata {
    pub(super) fn of(map: Map<String, Value>) -> Metadata {
        Metadata(Arc::new(map))
    }

    /// Returns a copy in which `key` has this value.
    #[must_use]
    pub fn with(&self, key: impl Into<String>, value: impl Into<Value>) -> Metadata {
        let mut map = Map::clone(&self.0);
        map.insert(key.into(), value.into());
        Metadata(Arc::new(map))
    }

    /// Returns the value of a key. A missing key has the value null.
    pub fn value(&self, key: &str) -> &Value {
        self.0.get(key).unwrap_or(&Value::Null)
    }

    /// Returns all keys and values.
    pub fn as_map(&self) -> &Map<String, Value> {
        &self.0
    }
}

impl Serialize for Metadata {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        self.as_map().serialize(out)
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Metadata, D::Error> {
        Ok(Metadata(Arc::new(Option::<Map<_, _>>::deserialize(json)?.unwrap_or_default())))
    }
}

/// Comparison of a stored value with a constraint's value. Texts are compared by their bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    /// `=`
    Equals,
    /// `!=`
    NotEquals,
    /// `>`
    GreaterThan,
    /// `>=`
    GreaterThanEquals,
    /// `<`
    LowerThan,
    /// `<=`
    LowerThanEquals,
}

impl Operator {
    /// Returns the operator as SQL writes it.
    pub fn sql(self) -> &'static str {
        match self {
            Operator::Equals => "=",
            Operator::NotEquals => "!=",
            Operator::GreaterThan => ">",
            Operator::GreaterThanEquals => ">=",
            Operator::LowerThan => "<",
            Operator::LowerThanEquals => "<=",
        }
    }

    fn accepts(self, order: Ordering) -> bool {
        match self {
            Operator::Equals => order.is_eq(),
            Operator::NotEquals => order.is_ne(),
            Operator::GreaterThan => order.is_gt(),
            Operator::GreaterThanEquals => order.is_ge(),
            Operator::LowerThan => order.is_lt(),
            Operator::LowerThanEquals => order.is_le(),
        }
    }
}

/// One condition on metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constraint {
    /// The key.
    pub field: String,
    /// The comparison.
    pub operator: Operator,
    /// A number, a text or a boolean.
    pub value: Value,
}

impl Constraint {
    fn matches(&self, metadata: &Metadata) -> bool {
        let order = match (metadata.value(&self.field), &self.value) {
            (Value::String(stored), Value::String(given)) => Some(stored.cmp(given)),
            (Value::Bool(stored), Value::Bool(given)) => Some(stored.cmp(given)),
            (Value::Number(stored), Value::Number(given)) => {
                match (stored.as_i64(), given.as_i64()) {
                    (Some(stored), Some(given)) => Some(stored.cmp(&given)),
                    _ => stored.as_f64().partial_cmp(&given.as_f64()),
                }
            }
            _ => None,
        };
        order.is_some_and(|order| self.operator.accepts(order))
    }

    fn problem(&self) -> Option<String> {
        let is_order = !matches!(self.operator, Operator::Equals | Operator::NotEquals);
        let why = match &self.value {
            _ if self.field.contains('\0') => "the key contains a NUL",
            Value::String(text) if text.contains('\0') => "the value contains a NUL",
            Value::Bool(_) if is_order => "goengine: the operator is not supported for this type",
            Value::Bool(_) | Value::Number(_) | Value::String(_) => return None,
            _ => "the value is not a scalar type",
        };
        Some(format!("{:?} {} {}: {why}", self.field, self.operator.sql(), self.value))
    }
}

/// Constraints that must all hold. The default matches every message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matcher(Vec<Constraint>);

impl Matcher {
    /// Adds a constraint.
    #[must_use]
    pub fn with(
        mut self,
        field: impl Into<String>,
        operator: Operator,
        value: impl Into<Value>,
    ) -> Matcher {
        self.0.push(Constraint { field: field.into(), operator, value: value.into() });
        self
    }

    /// Returns the constraints, in the order in which they were added.
    pub fn constraints(&self) -> &[Constraint] {
        &self.0
    }

    /// Checks that every store can evaluate the constraints. The error lists all that it cannot.
    pub fn check(&self) -> Result<(), Error> {
        let mut problems: Vec<_> = self.0.iter().filter_map(Constraint::problem).collect();
        problems
            .extend(crate::limits::check_count("constraints", self.0.len(), CONSTRAINTS_MAX).err());
        if problems.is_empty() { Ok(()) } else { Err(Error::IncompatibleMatcher(problems)) }
    }

    /// Returns true if all constraints hold.
    pub fn matches(&self, metadata: &Metadata) -> bool {
        self.0.iter().all(|constraint| constraint.matches(metadata))
    }
}
