//! A data store on ordered keys. The providers for memory and redb supply only a [`Storage`].
//!
//! | file | content |
//! |---|---|
//! | `storage` | the trait of a map with transactions |
//! | `layout` | keys and records |
//! | `apply` | the seven operations |
//! | `store` | the data store, and its lock |

mod apply;
mod layout;
mod storage;
mod store;

pub(super) use storage::{PairVisitor, Storage, View, WriteView};
pub(super) use store::Stores;
