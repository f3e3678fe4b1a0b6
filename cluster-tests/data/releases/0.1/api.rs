use quire::params as _;
use quire::base as _;
use quire::cli as _;
use quire::cluster as _;
use quire::codec as _;
use quire::disk as _;
use quire::driver as _;
use quire::log as _;
use quire::member as _;
use quire::node as _;
use quire::pages as _;
use quire::raft as _;
use quire::server as _;
use quire::sqlite as _;
use quire::wire as _;
use quire::base::address as _;
use quire::base::exec as _;
use quire::base::ids as _;
use quire::base::limits as _;
use quire::base::planted as _;
use quire::base::quorum as _;
use quire::base::Fate as _;
fn f22() { let _: quire::base::Fate = quire::base::Fate::RetryHere {  }; }
fn f23() { let _: quire::base::Fate = quire::base::Fate::RetryElsewhere {  }; }
fn f24() { let _: quire::base::Fate = quire::base::Fate::Reject {  }; }
fn f25() { let _: quire::base::Fate = quire::base::Fate::OutcomeUnknown {  }; }
fn f26() { let _: quire::base::Fate = quire::base::Fate::Fatal {  }; }
fn f27(it: quire::base::Fate) { use quire::base::Fate as E; match it { E::RetryHere { .. } | E::RetryElsewhere { .. } | E::Reject { .. } | E::OutcomeUnknown { .. } | E::Fatal { .. } => {} } }
fn f28() where quire::base::Fate: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f29() where quire::base::Fate: Send + Sync {}
use quire::base::Clock as _;
fn f31<'s, X: quire::base::Clock>(a0: &'s X) -> std::time::Duration { <X as quire::base::Clock>::monotonic(a0) }
fn f32<'s, X: quire::base::Clock>(a0: &'s X) -> std::time::Duration { <X as quire::base::Clock>::unix(a0) }
struct f33<X>(X); impl<X> quire::base::Clock for f33<X> where Self: Send + Sync + 'static { fn monotonic (&self) -> std::time::Duration  { panic!() } fn unix (&self) -> std::time::Duration  { panic!() } }
use quire::base::Randomness as _;
fn f35<'s, X: quire::base::Randomness>(a0: &'s X) -> u64 { <X as quire::base::Randomness>::next_u64(a0) }
struct f36<X>(X); impl<X> quire::base::Randomness for f36<X> where Self: Send + Sync + 'static { fn next_u64 (&self) -> u64  { panic!() } }
use quire::base::Env as _;
fn f38(it: quire::base::Env) { let _: &std::sync::Arc<dyn quire::base::Clock> = &it.clock; }
fn f39(it: quire::base::Env) { let _: &std::sync::Arc<dyn quire::base::Randomness> = &it.random; }
fn f40(it: quire::base::Env) { let _: &quire::base::Executor = &it.executor; }
fn f41(it: quire::base::Env) { let quire::base::Env { clock: _, random: _, executor: _ } = it; }
fn f42() -> quire::base::Env { <quire::base::Env>::real() }
fn f43() where quire::base::Env: Clone {}
fn f44() where quire::base::Env: Send + Sync {}
use quire::base::SplitMix as _;
fn f46(a0: u64) -> quire::base::SplitMix { <quire::base::SplitMix>::new(a0) }
fn f47() where quire::base::SplitMix: quire::base::Randomness {}
fn f48() where quire::base::SplitMix: Send + Sync {}
use quire::base::Executor as _;
fn f50() { let _: quire::base::Executor = quire::base::Executor::Threads {  }; }
fn f51() { let _: quire::base::Executor = quire::base::Executor::Inline {  }; }
fn f52(it: quire::base::Executor) { use quire::base::Executor as E; match it { E::Threads { .. } | E::Inline { .. } => {} } }
async fn f56<T: Send + 'static>(a0: quire::base::Executor, a1: impl FnOnce () -> T + Send + 'static) -> Option<T> { <quire::base::Executor>::blocking::<T>(a0, a1).await }
fn f57() where quire::base::Executor: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f58() where quire::base::Executor: Send + Sync {}
use quire::base::Lane as _;
fn f61<'s>(a0: &'s quire::base::Lane) { <quire::base::Lane>::stop(a0) }
fn f62() where quire::base::Lane: Clone {}
fn f63() where quire::base::Lane: Send + Sync {}
use quire::base::DatabaseId as _;
fn f65(it: quire::base::DatabaseId) { let _: u64 = it; }
use quire::base::DatabaseName as _;
fn f68<'s>(a0: &'s quire::base::DatabaseName) -> &'s str { <quire::base::DatabaseName>::as_str(a0) }
fn f69() where quire::base::DatabaseName: std::fmt::Display {}
fn f70() where quire::base::DatabaseName: Clone + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f71() where quire::base::DatabaseName: Send + Sync {}
use quire::base::DeltaId as _;
fn f73(it: quire::base::DeltaId) { let _: &u64 = &it.term; }
fn f74(it: quire::base::DeltaId) { let _: &u64 = &it.sequence; }
fn f75(it: quire::base::DeltaId) { let quire::base::DeltaId { term: _, sequence: _ } = it; }
fn f76() { let _: quire::base::DeltaId = <quire::base::DeltaId>::NONE; }
fn f77() where quire::base::DeltaId: std::fmt::Display {}
fn f78() where quire::base::DeltaId: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f79() where quire::base::DeltaId: Send + Sync {}
use quire::base::MemberInfo as _;
fn f81(it: quire::base::MemberInfo) { let _: &quire::base::NodeId = &it.id; }
fn f82(it: quire::base::MemberInfo) { let _: &String = &it.address; }
fn f83(it: quire::base::MemberInfo) { let _: &quire::base::Role = &it.role; }
fn f84(it: quire::base::MemberInfo) { let quire::base::MemberInfo { id: _, address: _, role: _ } = it; }
fn f85<'s>(a0: &'s quire::base::MemberInfo) -> bool { <quire::base::MemberInfo>::votes(a0) }
fn f86() where quire::base::MemberInfo: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f87() where quire::base::MemberInfo: Send + Sync {}
use quire::base::NodeId as _;
fn f89(it: quire::base::NodeId) { let _: u64 = it; }
use quire::base::RequestId as _;
fn f91(it: quire::base::RequestId) { let _: &[u8 ; 16] = &it.0; }
fn f92(it: quire::base::RequestId) { let quire::base::RequestId { 0: _ } = it; }
fn f93() where quire::base::RequestId: std::fmt::Display {}
fn f94() where quire::base::RequestId: std::fmt::Debug {}
fn f95() where quire::base::RequestId: Clone + Copy + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f96() where quire::base::RequestId: Send + Sync {}
use quire::base::Role as _;
fn f98() { let _: quire::base::Role = quire::base::Role::Voter {  }; }
fn f99() { let _: quire::base::Role = quire::base::Role::Standby {  }; }
fn f100() { let _: quire::base::Role = quire::base::Role::Spare {  }; }
fn f101(it: quire::base::Role) { use quire::base::Role as E; match it { E::Voter { .. } | E::Standby { .. } | E::Spare { .. } => {} } }
fn f102(a0: quire::base::Role) -> u64 { <quire::base::Role>::code(a0) }
fn f103(a0: u64) -> Option<quire::base::Role> { <quire::base::Role>::from_code(a0) }
fn f104() where quire::base::Role: std::fmt::Display {}
fn f105() where quire::base::Role: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f106() where quire::base::Role: Send + Sync {}
use quire::cli::ask as _;
use quire::cli::main as _;
fn f119() -> std::process::ExitCode { quire::cli::main() }
use quire::cluster::nodes as _;
use quire::cluster::BACKUP_FILE as _;
fn f122() { let _: &&str = &quire::cluster::BACKUP_FILE; }
use quire::cluster::Builder as _;
fn f124() where quire::cluster::Builder: Default {}
fn f125(a0: quire::cluster::Builder, a1: std::sync::Arc<dyn quire::cluster::ApiExtensions>) -> quire::cluster::Builder { <quire::cluster::Builder>::api_extensions(a0, a1) }
fn f126(a0: quire::cluster::Builder, a1: std::sync::Arc<dyn quire::cluster::SchemaProvider>) -> quire::cluster::Builder { <quire::cluster::Builder>::schema_provider(a0, a1) }
fn f127(a0: quire::cluster::Builder, a1: quire::cluster::Module) -> quire::cluster::Builder { <quire::cluster::Builder>::module(a0, a1) }
fn f128(a0: quire::cluster::Builder, a1: std::sync::Arc<dyn quire::cluster::FileSystem>) -> quire::cluster::Builder { <quire::cluster::Builder>::file_system(a0, a1) }
fn f129(a0: quire::cluster::Builder, a1: std::sync::Arc<dyn quire::cluster::Sleeper>) -> quire::cluster::Builder { <quire::cluster::Builder>::sleeper(a0, a1) }
fn f130(a0: quire::cluster::Builder, a1: std::sync::Arc<dyn quire::cluster::Opener>) -> quire::cluster::Builder { <quire::cluster::Builder>::opener(a0, a1) }
fn f131(a0: quire::cluster::Builder, a1: &str) -> quire::cluster::Builder { <quire::cluster::Builder>::database_name(a0, a1) }
fn f132(a0: quire::cluster::Builder, a1: std::sync::Arc<dyn quire::cluster::Database>) -> quire::cluster::Builder { <quire::cluster::Builder>::database(a0, a1) }
fn f133(a0: quire::cluster::Builder, a1: quire::cluster::Registration) -> quire::cluster::Builder { <quire::cluster::Builder>::registration(a0, a1) }
fn f134(a0: quire::cluster::Builder, a1: std::sync::Arc<dyn quire::cluster::Notify>) -> quire::cluster::Builder { <quire::cluster::Builder>::notify(a0, a1) }
fn f135(a0: quire::cluster::Builder) -> quire::cluster::Cluster { <quire::cluster::Builder>::build(a0) }
fn f136() where quire::cluster::Builder: Send + Sync {}
use quire::cluster::FileSystem as _;
fn f138<'s, X: quire::cluster::FileSystem>(a0: &'s X, a1: &std::path::Path) -> std::io::Result<std::sync::Arc<dyn quire::disk::Disk>> { <X as quire::cluster::FileSystem>::open(a0, a1) }
struct f139<X>(X); impl<X> quire::cluster::FileSystem for f139<X> where Self: Send + Sync + 'static { fn open (&self, dir : &std::path::Path) -> std::io::Result<std::sync::Arc<dyn quire::disk::Disk>>  { panic!() } }
use quire::cluster::LocalFileSystem as _;
fn f141() where quire::cluster::LocalFileSystem: quire::cluster::FileSystem {}
fn f142() where quire::cluster::LocalFileSystem: Clone + Copy + std::fmt::Debug + Default {}
fn f143() where quire::cluster::LocalFileSystem: Send + Sync {}
use quire::cluster::Opener as _;
fn f145<'s, X: quire::cluster::Opener>(a0: &'s X, a1: std::sync::Arc<dyn quire::driver::ServerStore>, a2: quire::driver::Options, a3: &str) -> Result<std::sync::Arc<dyn quire::cluster::Database>, quire::cluster::Error> { <X as quire::cluster::Opener>::open(a0, a1, a2, a3) }
struct f146<X>(X); impl<X> quire::cluster::Opener for f146<X> where Self: Send + Sync + 'static { fn open (&self, store : std::sync::Arc<dyn quire::driver::ServerStore>, options : quire::driver::Options, name : &str,) -> Result<std::sync::Arc<dyn quire::cluster::Database>, quire::cluster::Error>  { panic!() } }
use quire::cluster::ReplicatedOpener as _;
fn f148() where quire::cluster::ReplicatedOpener: quire::cluster::Opener {}
fn f149() where quire::cluster::ReplicatedOpener: Clone + Copy + std::fmt::Debug + Default {}
fn f150() where quire::cluster::ReplicatedOpener: Send + Sync {}
use quire::cluster::SchemaProvider as _;
fn f152<'s, X: quire::cluster::SchemaProvider>(a0: &'s X) -> Result<quire::cluster::Schema, quire::cluster::Error> { <X as quire::cluster::SchemaProvider>::schema(a0) }
struct f153<X>(X); impl<X> quire::cluster::SchemaProvider for f153<X> where Self: Send + Sync + 'static { fn schema (&self) -> Result<quire::cluster::Schema, quire::cluster::Error>  { panic!() } }
use quire::cluster::StandardSchema as _;
fn f155() where quire::cluster::StandardSchema: quire::cluster::SchemaProvider {}
fn f156() where quire::cluster::StandardSchema: Clone + Copy + std::fmt::Debug + Default {}
fn f157() where quire::cluster::StandardSchema: Send + Sync {}
use quire::cluster::fresh_schema as _;
fn f159() -> &'static str { quire::cluster::fresh_schema() }
use quire::cluster::standard_module as _;
fn f161() -> Result<quire::cluster::Module, quire::cluster::Error> { quire::cluster::standard_module() }
use quire::cluster::Answer as _;
fn f163<'a, T>(it: quire::cluster::Answer<'a, T>) { let _: futures::future::BoxFuture<'a, Result<T, quire::cluster::DatabaseError>> = it; }
use quire::cluster::Database as _;
fn f165<'s, X: quire::cluster::Database>(a0: &'s X) -> quire::cluster::Answer<'s, ()> { <X as quire::cluster::Database>::ping(a0) }
fn f166<'s, X: quire::cluster::Database>(a0: &'s X) -> quire::cluster::Answer<'s, Box<dyn quire::cluster::Tx>> { <X as quire::cluster::Database>::begin(a0) }
fn f167<'s, X: quire::cluster::Database>(a0: &'s X) -> quire::cluster::Answer<'s, Box<dyn quire::cluster::Pieces>> { <X as quire::cluster::Database>::copy(a0) }
struct f168<X>(X); impl<X> quire::cluster::Database for f168<X> where Self: Send + Sync + 'static { fn ping (&self) -> quire::cluster::Answer<'_, ()>  { panic!() } fn begin (&self) -> quire::cluster::Answer<'_, Box<dyn quire::cluster::Tx>>  { panic!() } fn copy (&self) -> quire::cluster::Answer<'_, Box<dyn quire::cluster::Pieces>>  { panic!() } }
use quire::cluster::Pieces as _;
fn f170<'s, X: quire::cluster::Pieces>(a0: &'s mut X) -> quire::cluster::Answer<'s, Option<bytes::Bytes>> { <X as quire::cluster::Pieces>::next(a0) }
struct f171<X>(X); impl<X> quire::cluster::Pieces for f171<X> where Self: Send { fn next (&mut self) -> quire::cluster::Answer<'_, Option<bytes::Bytes>>  { panic!() } }
use quire::cluster::Replicated as _;
fn f173(a0: quire::driver::Client, a1: &str) -> quire::cluster::Replicated { <quire::cluster::Replicated>::new(a0, a1) }
fn f174() where quire::cluster::Replicated: quire::cluster::Database {}
fn f175() where quire::cluster::Replicated: Send + Sync {}
use quire::cluster::Tx as _;
fn f177<'a, X: quire::cluster::Tx>(a0: &'a mut X, a1: &'a str, a2: Vec<quire::driver::Value>) -> quire::cluster::Answer<'a, u64> { <X as quire::cluster::Tx>::execute(a0, a1, a2) }
fn f178<'a, X: quire::cluster::Tx>(a0: &'a mut X, a1: &'a str, a2: Vec<quire::driver::Value>) -> quire::cluster::Answer<'a, quire::driver::Rows> { <X as quire::cluster::Tx>::query(a0, a1, a2) }
fn f179<'s, X: quire::cluster::Tx>(a0: &'s mut X, a1: std::time::Duration) { <X as quire::cluster::Tx>::set_patience(a0, a1) }
fn f180<X: quire::cluster::Tx>(a0: Box<X>) -> quire::cluster::Answer<'static, ()> { <X as quire::cluster::Tx>::commit(a0) }
fn f181<X: quire::cluster::Tx>(a0: Box<X>) -> quire::cluster::Answer<'static, ()> { <X as quire::cluster::Tx>::rollback(a0) }
struct f182<X>(X); impl<X> quire::cluster::Tx for f182<X> where Self: Send { fn execute<'a> (&'a mut self, sql : &'a str, params : Vec<quire::driver::Value>) -> quire::cluster::Answer<'a, u64>  { panic!() } fn query<'a> (&'a mut self, sql : &'a str, params : Vec<quire::driver::Value>) -> quire::cluster::Answer<'a, quire::driver::Rows>  { panic!() } fn commit (self : Box<Self>) -> quire::cluster::Answer<'static, ()>  { panic!() } fn rollback (self : Box<Self>) -> quire::cluster::Answer<'static, ()>  { panic!() } }
use quire::cluster::Work as _;
fn f184() where quire::cluster::Work: std::ops::Deref {}
fn f185() where quire::cluster::Work: std::ops::DerefMut {}
fn f186() where quire::cluster::Work: Drop {}
use quire::cluster::DatabaseError as _;
fn f189(it: quire::cluster::DatabaseError) { let _: &quire::cluster::DatabaseErrorKind = &it.kind; }
fn f190(it: quire::cluster::DatabaseError) { let _: &String = &it.text; }
fn f191(it: quire::cluster::DatabaseError) { let quire::cluster::DatabaseError { kind: _, text: _ } = it; }
fn f192(a0: quire::cluster::DatabaseErrorKind, a1: impl Into<String>) -> quire::cluster::DatabaseError { <quire::cluster::DatabaseError>::new(a0, a1) }
fn f193(a0: impl Into<String>) -> quire::cluster::DatabaseError { <quire::cluster::DatabaseError>::refused(a0) }
fn f194() where quire::cluster::DatabaseError: From<quire::driver::DriverError> {}
fn f195() where quire::cluster::DatabaseError: From<rusqlite::Error> {}
fn f196() where quire::cluster::DatabaseError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f197() where quire::cluster::DatabaseError: Send + Sync {}
use quire::cluster::DatabaseErrorKind as _;
fn f199() { let _: quire::cluster::DatabaseErrorKind = quire::cluster::DatabaseErrorKind::Busy {  }; }
fn f200() { let _: quire::cluster::DatabaseErrorKind = quire::cluster::DatabaseErrorKind::NoLeader {  }; }
fn f201() { let _: quire::cluster::DatabaseErrorKind = quire::cluster::DatabaseErrorKind::Lost {  }; }
fn f202() { let _: quire::cluster::DatabaseErrorKind = quire::cluster::DatabaseErrorKind::OutcomeUnknown {  }; }
fn f203() { let _: quire::cluster::DatabaseErrorKind = quire::cluster::DatabaseErrorKind::Refused {  }; }
fn f204(it: quire::cluster::DatabaseErrorKind) { use quire::cluster::DatabaseErrorKind as E; match it { E::Busy { .. } | E::NoLeader { .. } | E::Lost { .. } | E::OutcomeUnknown { .. } | E::Refused { .. } => {} } }
fn f205() where quire::cluster::DatabaseErrorKind: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f206() where quire::cluster::DatabaseErrorKind: Send + Sync {}
use quire::cluster::Error as _;
fn f208() { let _: quire::cluster::Error = quire::cluster::Error::SomeNodesAreBehind {  }; }
fn f209() { let _: quire::cluster::Error = quire::cluster::Error::NodeBehind {  }; }
fn f210() { let _: quire::cluster::Error = quire::cluster::Error::Inconsistent {  }; }
fn f211(a0: usize) { let _: quire::cluster::Error = quire::cluster::Error::GracefulAbort { behind: a0 }; }
fn f212() { let _: quire::cluster::Error = quire::cluster::Error::Unclustered {  }; }
fn f213(a0: u64) { let _: quire::cluster::Error = quire::cluster::Error::LevelRows { 0: a0 }; }
fn f214(a0: u64) { let _: quire::cluster::Error = quire::cluster::Error::UpdatedRows { 0: a0 }; }
fn f215(a0: u64) { let _: quire::cluster::Error = quire::cluster::Error::HeartbeatRows { 0: a0 }; }
fn f216() { let _: quire::cluster::Error = quire::cluster::Error::NoSuchObject {  }; }
fn f217() { let _: quire::cluster::Error = quire::cluster::Error::AlreadyDefined {  }; }
fn f218() { let _: quire::cluster::Error = quire::cluster::Error::MoreThanOneNode {  }; }
fn f219(a0: String) { let _: quire::cluster::Error = quire::cluster::Error::NotRegistered { 0: a0 }; }
fn f220() { let _: quire::cluster::Error = quire::cluster::Error::LocalNodeNotFound {  }; }
fn f221(a0: u64, a1: u64) { let _: quire::cluster::Error = quire::cluster::Error::MissingUpdates { from: a0, to: a1 }; }
fn f222(a0: u64, a1: u64) { let _: quire::cluster::Error = quire::cluster::Error::MoreRecent { current: a0, expected: a1 }; }
fn f223(a0: String, a1: u64, a2: u64) { let _: quire::cluster::Error = quire::cluster::Error::ModuleMoreRecent { module: a0, current: a1, expected: a2 }; }
fn f224(a0: u64, a1: u64) { let _: quire::cluster::Error = quire::cluster::Error::UpdateLevel { current: a0, expected: a1 }; }
fn f226(a0: String, a1: String) { let _: quire::cluster::Error = quire::cluster::Error::SchemaMismatch { cluster: a0, own: a1 }; }
fn f227(a0: String, a1: String) { let _: quire::cluster::Error = quire::cluster::Error::ApiMismatch { cluster: a0, own: a1 }; }
fn f228() { let _: quire::cluster::Error = quire::cluster::Error::NotClustered {  }; }
fn f229(a0: String) { let _: quire::cluster::Error = quire::cluster::Error::NameTaken { 0: a0 }; }
fn f230(a0: String) { let _: quire::cluster::Error = quire::cluster::Error::AddressTaken { 0: a0 }; }
fn f231() { let _: quire::cluster::Error = quire::cluster::Error::ExclusiveTimeout {  }; }
fn f232() { let _: quire::cluster::Error = quire::cluster::Error::NotOpen {  }; }
fn f233() { let _: quire::cluster::Error = quire::cluster::Error::Cancelled {  }; }
fn f235(a0: Box<quire::cluster::Error>, a1: quire::cluster::DatabaseError) { let _: quire::cluster::Error = quire::cluster::Error::Rollback { error: a0, rollback: a1 }; }
fn f236(a0: Box<quire::cluster::Error>) { let _: quire::cluster::Error = quire::cluster::Error::Retries { 0: a0 }; }
fn f237(a0: quire::cluster::DatabaseError) { let _: quire::cluster::Error = quire::cluster::Error::Database { 0: a0 }; }
fn f238(a0: String) { let _: quire::cluster::Error = quire::cluster::Error::File { 0: a0 }; }
fn f239(a0: String) { let _: quire::cluster::Error = quire::cluster::Error::Other { 0: a0 }; }
fn f241(a0: impl Into<String>) -> quire::cluster::Error { <quire::cluster::Error>::other(a0) }
fn f242(a0: quire::cluster::Error, a1: impl Into<String>) -> quire::cluster::Error { <quire::cluster::Error>::within(a0, a1) }
fn f243<'s>(a0: &'s quire::cluster::Error) -> &'s quire::cluster::Error { <quire::cluster::Error>::root(a0) }
fn f244<'s>(a0: &'s quire::cluster::Error) -> bool { <quire::cluster::Error>::is_transient(a0) }
fn f245<'s>(a0: &'s quire::cluster::Error) -> bool { <quire::cluster::Error>::is_outcome_unknown(a0) }
fn f246<'s>(a0: &'s quire::cluster::Error) -> bool { <quire::cluster::Error>::is_retries(a0) }
fn f247<'s>(a0: &'s quire::cluster::Error) -> quire::base::Fate { <quire::cluster::Error>::fate(a0) }
fn f248() where quire::cluster::Error: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f249() where quire::cluster::Error: Send + Sync {}
use quire::cluster::PATCH_FILE as _;
fn f251() { let _: &&str = &quire::cluster::PATCH_FILE; }
use quire::cluster::UNCLUSTERED as _;
fn f253() { let _: &&str = &quire::cluster::UNCLUSTERED; }
use quire::cluster::Cluster as _;
fn f255() -> quire::cluster::Builder { <quire::cluster::Cluster>::builder() }
fn f256<'s>(a0: &'s quire::cluster::Cluster, a1: std::sync::Arc<dyn quire::driver::ServerStore>, a2: quire::driver::Options) -> Result<(), quire::cluster::Error> { <quire::cluster::Cluster>::open(a0, a1, a2) }
fn f257<'s>(a0: &'s quire::cluster::Cluster) -> Result<std::sync::Arc<dyn quire::cluster::Database>, quire::cluster::Error> { <quire::cluster::Cluster>::database(a0) }
fn f258<'s>(a0: &'s quire::cluster::Cluster) -> Result<quire::cluster::Schema, quire::cluster::Error> { <quire::cluster::Cluster>::schema(a0) }
fn f259<'s>(a0: &'s quire::cluster::Cluster) -> Result<u64, quire::cluster::Error> { <quire::cluster::Cluster>::schema_version(a0) }
fn f260<'s>(a0: &'s quire::cluster::Cluster) -> Result<quire::cluster::Level, quire::cluster::Error> { <quire::cluster::Cluster>::level(a0) }
fn f261<'s>(a0: &'s quire::cluster::Cluster) -> Option<u64> { <quire::cluster::Cluster>::node_id(a0) }
fn f262<'s>(a0: &'s quire::cluster::Cluster) -> tokio::sync::watch::Receiver<quire::cluster::Gate> { <quire::cluster::Cluster>::gate(a0) }
async fn f263<'s>(a0: &'s quire::cluster::Cluster, a1: &str, a2: &std::path::Path) -> Result<quire::cluster::Status, quire::cluster::Error> { <quire::cluster::Cluster>::ensure_schema(a0, a1, a2).await }
async fn f264<'s>(a0: &'s quire::cluster::Cluster, a1: &str, a2: &std::path::Path, a3: &dyn quire::cluster::Watch, a4: &quire::cluster::WaitOptions) -> Result<(), quire::cluster::Error> { <quire::cluster::Cluster>::wait_ready(a0, a1, a2, a3, a4).await }
async fn f265<'s>(a0: &'s quire::cluster::Cluster, a1: &str, a2: &std::path::Path, a3: std::time::Duration) -> Result<u64, quire::cluster::Error> { <quire::cluster::Cluster>::start(a0, a1, a2, a3).await }
async fn f266<'s>(a0: &'s quire::cluster::Cluster, a1: std::time::Duration) -> Result<(), quire::cluster::Error> { <quire::cluster::Cluster>::connect(a0, a1).await }
async fn f267<'s, T, F>(a0: &'s quire::cluster::Cluster, a1: impl FnMut (quire::cluster::Work) -> F) -> Result<T, quire::cluster::Error> where F : Future<Output = Result<T, quire::cluster::Error>> { <quire::cluster::Cluster>::transaction::<T, F>(a0, a1).await }
async fn f268<'s>(a0: &'s quire::cluster::Cluster) -> Result<quire::cluster::Exclusive, quire::cluster::Error> { <quire::cluster::Cluster>::enter_exclusive(a0).await }
fn f269() where quire::cluster::Cluster: Clone {}
fn f270() where quire::cluster::Cluster: Send + Sync {}
use quire::cluster::Exclusive as _;
async fn f272<T, F>(a0: quire::cluster::Exclusive, a1: impl FnMut (quire::cluster::Work) -> F) -> Result<T, quire::cluster::Error> where F : Future<Output = Result<T, quire::cluster::Error>> { <quire::cluster::Exclusive>::exit::<T, F>(a0, a1).await }
fn f273() where quire::cluster::Exclusive: Send + Sync {}
use quire::cluster::Status as _;
fn f275() { let _: quire::cluster::Status = quire::cluster::Status::Ready {  }; }
fn f276(a0: usize) { let _: quire::cluster::Status = quire::cluster::Status::Waiting { 0: a0 }; }
fn f277(it: quire::cluster::Status) { use quire::cluster::Status as E; match it { E::Ready { .. } | E::Waiting { .. } => {} } }
fn f278() where quire::cluster::Status: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f279() where quire::cluster::Status: Send + Sync {}
use quire::cluster::Registration as _;
fn f281(it: quire::cluster::Registration) { let _: &u64 = &it.id; }
fn f282(it: quire::cluster::Registration) { let _: &String = &it.name; }
fn f283(it: quire::cluster::Registration) { let _: &String = &it.address; }
fn f284(it: quire::cluster::Registration) { let quire::cluster::Registration { id: _, name: _, address: _ } = it; }
fn f285() where quire::cluster::Registration: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f286() where quire::cluster::Registration: Send + Sync {}
use quire::cluster::accept as _;
async fn f288(a0: &mut dyn quire::cluster::Tx, a1: &quire::cluster::Registration, a2: &quire::cluster::Level) -> Result<(), quire::cluster::Error> { quire::cluster::accept(a0, a1, a2).await }
use quire::cluster::ApiExtensions as _;
fn f290<'s, X: quire::cluster::ApiExtensions>(a0: &'s X) -> u64 { <X as quire::cluster::ApiExtensions>::count(a0) }
fn f291<'s, X: quire::cluster::ApiExtensions>(a0: &'s X) -> Option<Vec<String>> { <X as quire::cluster::ApiExtensions>::names(a0) }
struct f292<X>(X); impl<X> quire::cluster::ApiExtensions for f292<X> where Self: Send + Sync + 'static { fn count (&self) -> u64  { panic!() } }
use quire::cluster::BasicApiExtensions as _;
fn f294(it: quire::cluster::BasicApiExtensions) { let _: &u64 = &it.0; }
fn f295(it: quire::cluster::BasicApiExtensions) { let quire::cluster::BasicApiExtensions { 0: _ } = it; }
fn f296() where quire::cluster::BasicApiExtensions: quire::cluster::ApiExtensions {}
fn f297() where quire::cluster::BasicApiExtensions: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f298() where quire::cluster::BasicApiExtensions: Send + Sync {}
use quire::cluster::Detail as _;
fn f300(it: quire::cluster::Detail) { let _: &std::collections::BTreeMap<String, u64> = &it.modules; }
fn f301(it: quire::cluster::Detail) { let _: &Option<Vec<String>> = &it.extensions; }
fn f302(it: quire::cluster::Detail) { let quire::cluster::Detail { modules: _, extensions: _ } = it; }
fn f303() where quire::cluster::Detail: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f304() where quire::cluster::Detail: Send + Sync {}
use quire::cluster::Extensions as _;
fn f306() -> quire::cluster::Extensions { <quire::cluster::Extensions>::new() }
fn f307<'s, N: AsRef<str>>(a0: &'s mut quire::cluster::Extensions, a1: impl IntoIterator<Item = N>) -> Result<(), quire::cluster::Error> { <quire::cluster::Extensions>::register::<N>(a0, a1) }
fn f308<'s, N: AsRef<str>>(a0: &'s mut quire::cluster::Extensions, a1: impl IntoIterator<Item = N>) -> Result<(), quire::cluster::Error> { <quire::cluster::Extensions>::register_internal::<N>(a0, a1) }
fn f309<'s>(a0: &'s quire::cluster::Extensions, a1: &str) -> bool { <quire::cluster::Extensions>::has(a0, a1) }
fn f310() where quire::cluster::Extensions: quire::cluster::ApiExtensions {}
fn f311() where quire::cluster::Extensions: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f312() where quire::cluster::Extensions: Send + Sync {}
use quire::cluster::Level as _;
fn f314(it: quire::cluster::Level) { let _: &u64 = &it.schema; }
fn f315(it: quire::cluster::Level) { let _: &u64 = &it.api_extensions; }
fn f316(it: quire::cluster::Level) { let _: &Option<quire::cluster::Detail> = &it.detail; }
fn f317(it: quire::cluster::Level) { let quire::cluster::Level { schema: _, api_extensions: _, detail: _ } = it; }
fn f318(a0: u64, a1: u64) -> quire::cluster::Level { <quire::cluster::Level>::pair(a0, a1) }
fn f319(a0: std::collections::BTreeMap<String, u64>, a1: &dyn quire::cluster::ApiExtensions) -> quire::cluster::Level { <quire::cluster::Level>::of(a0, a1) }
fn f320<'s>(a0: &'s quire::cluster::Level, a1: &quire::cluster::Level) -> Option<std::cmp::Ordering> { <quire::cluster::Level>::compare(a0, a1) }
fn f321() where quire::cluster::Level: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f322() where quire::cluster::Level: Send + Sync {}
use quire::cluster::Local as _;
fn f324(a0: &std::path::Path, a1: std::time::Duration) -> Result<quire::cluster::Local, quire::cluster::DatabaseError> { <quire::cluster::Local>::open(a0, a1) }
fn f325() -> Result<quire::cluster::Local, quire::cluster::DatabaseError> { <quire::cluster::Local>::in_memory() }
fn f326() where quire::cluster::Local: quire::cluster::Database {}
fn f327() where quire::cluster::Local: Send + Sync {}
use quire::cluster::config as _;
async fn f329(a0: &mut dyn quire::cluster::Tx, a1: &str) -> Result<Option<String>, quire::cluster::Error> { quire::cluster::config(a0, a1).await }
use quire::cluster::count as _;
async fn f331(a0: &mut dyn quire::cluster::Tx, a1: &str, a2: Vec<quire::driver::Value>) -> Result<u64, quire::cluster::Error> { quire::cluster::count(a0, a1, a2).await }
use quire::cluster::set_config as _;
async fn f333(a0: &mut dyn quire::cluster::Tx, a1: &str, a2: &str) -> Result<(), quire::cluster::Error> { quire::cluster::set_config(a0, a1, a2).await }
use quire::cluster::RETRIES_MAX as _;
fn f335() { let _: &u32 = &quire::cluster::RETRIES_MAX; }
use quire::cluster::RETRY_DELAY as _;
fn f337() { let _: &std::time::Duration = &quire::cluster::RETRY_DELAY; }
use quire::cluster::RealSleeper as _;
fn f339() where quire::cluster::RealSleeper: quire::cluster::Sleeper {}
fn f340() where quire::cluster::RealSleeper: Clone + Copy + std::fmt::Debug + Default {}
fn f341() where quire::cluster::RealSleeper: Send + Sync {}
use quire::cluster::Retries as _;
async fn f343<'s>(a0: &'s mut quire::cluster::Retries, a1: &dyn quire::cluster::Sleeper, a2: quire::cluster::Error, a3: bool) -> Result<(), quire::cluster::Error> { <quire::cluster::Retries>::pause(a0, a1, a2, a3).await }
fn f344() where quire::cluster::Retries: std::fmt::Debug + Default {}
fn f345() where quire::cluster::Retries: Send + Sync {}
use quire::cluster::Sleeper as _;
fn f347<'s, X: quire::cluster::Sleeper>(a0: &'s X, a1: std::time::Duration) -> futures::future::BoxFuture<'s, ()> { <X as quire::cluster::Sleeper>::sleep(a0, a1) }
struct f348<X>(X); impl<X> quire::cluster::Sleeper for f348<X> where Self: Send + Sync + 'static { fn sleep (&self, pause : std::time::Duration) -> futures::future::BoxFuture<'_, ()>  { panic!() } }
use quire::cluster::Change as _;
fn f350() { let _: quire::cluster::Change = quire::cluster::Change::Patch {  }; }
fn f351() { let _: quire::cluster::Change = quire::cluster::Change::Fresh {  }; }
fn f352(a0: u64) { let _: quire::cluster::Change = quire::cluster::Change::Update { 0: a0 }; }
fn f353(it: quire::cluster::Change) { use quire::cluster::Change as E; match it { E::Patch { .. } | E::Fresh { .. } | E::Update { .. } => {} } }
fn f354() where quire::cluster::Change: std::fmt::Display {}
fn f355() where quire::cluster::Change: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f356() where quire::cluster::Change: Send + Sync {}
use quire::cluster::Check as _;
fn f358(it: quire::cluster::Check) { let _: std::sync::Arc<dyn for<'t> Fn (u64, &'t mut dyn quire::cluster::Tx) -> futures::future::BoxFuture<'t, Result<(), quire::cluster::Error>> + Send + Sync> = it; }
use quire::cluster::Finish as _;
fn f360(it: quire::cluster::Finish) { let _: quire::cluster::Check = it; }
use quire::cluster::Hook as _;
fn f362(it: quire::cluster::Hook) { let _: std::sync::Arc<dyn for<'t> Fn (quire::cluster::Change, &'t mut dyn quire::cluster::Tx) -> futures::future::BoxFuture<'t, Result<(), quire::cluster::Error>> + Send + Sync> = it; }
use quire::cluster::Module as _;
fn f364(a0: &str, a1: &std::path::Path) -> Result<quire::cluster::Module, quire::cluster::Error> { <quire::cluster::Module>::read(a0, a1) }
fn f365(a0: &str) -> quire::cluster::Module { <quire::cluster::Module>::new(a0) }
fn f366<N: AsRef<str>, T: AsRef<str>>(a0: &str, a1: impl IntoIterator<Item = (N, T)>) -> Result<quire::cluster::Module, quire::cluster::Error> { <quire::cluster::Module>::files::<N, T>(a0, a1) }
fn f367(a0: &str, a1: impl IntoIterator<Item = (u64, quire::cluster::Update)>) -> Result<quire::cluster::Module, quire::cluster::Error> { <quire::cluster::Module>::numbered(a0, a1) }
fn f368<'s>(a0: &'s quire::cluster::Module) -> &'s str { <quire::cluster::Module>::name(a0) }
fn f369<'s>(a0: &'s mut quire::cluster::Module, a1: quire::cluster::Update) { <quire::cluster::Module>::add(a0, a1) }
fn f370<'s>(a0: &'s quire::cluster::Module) -> u64 { <quire::cluster::Module>::len(a0) }
fn f371<'s>(a0: &'s quire::cluster::Module) -> bool { <quire::cluster::Module>::is_empty(a0) }
fn f372<'s>(a0: &'s quire::cluster::Module) -> &'s [quire::cluster::Update] { <quire::cluster::Module>::updates(a0) }
fn f373() where quire::cluster::Module: Clone + std::fmt::Debug {}
fn f374() where quire::cluster::Module: Send + Sync {}
use quire::cluster::Schema as _;
async fn f376<'s>(a0: &'s quire::cluster::Schema, a1: &dyn quire::cluster::Database) -> Result<String, quire::cluster::Error> { <quire::cluster::Schema>::dump(a0, a1).await }
async fn f377<'s>(a0: &'s quire::cluster::Schema, a1: u64, a2: impl for<'t> FnOnce (&'t mut dyn quire::cluster::Tx) -> futures::future::BoxFuture<'t, Result<(), quire::cluster::Error>>) -> Result<quire::cluster::Local, quire::cluster::Error> { <quire::cluster::Schema>::exercise_update(a0, a1, a2).await }
fn f378() -> quire::cluster::Schema { <quire::cluster::Schema>::new() }
fn f379(a0: impl IntoIterator<Item = quire::cluster::Module>) -> Result<quire::cluster::Schema, quire::cluster::Error> { <quire::cluster::Schema>::of(a0) }
fn f380<'s>(a0: &'s mut quire::cluster::Schema, a1: quire::cluster::Module) -> Result<(), quire::cluster::Error> { <quire::cluster::Schema>::add_module(a0, a1) }
fn f381<'s>(a0: &'s mut quire::cluster::Schema, a1: quire::cluster::Update) { <quire::cluster::Schema>::add(a0, a1) }
fn f382<'s>(a0: &'s quire::cluster::Schema) -> u64 { <quire::cluster::Schema>::len(a0) }
fn f383<'s>(a0: &'s quire::cluster::Schema) -> bool { <quire::cluster::Schema>::is_empty(a0) }
fn f384<'s>(a0: &'s quire::cluster::Schema) -> std::collections::BTreeMap<String, u64> { <quire::cluster::Schema>::versions(a0) }
fn f385<'s>(a0: &'s mut quire::cluster::Schema, a1: u64) -> Vec<quire::cluster::Update> { <quire::cluster::Schema>::trim(a0, a1) }
fn f386<'s>(a0: &'s mut quire::cluster::Schema, a1: impl Into<String>) { <quire::cluster::Schema>::fresh(a0, a1) }
fn f387<'s>(a0: &'s mut quire::cluster::Schema, a1: std::sync::Arc<dyn quire::disk::Disk>, a2: &str, a3: impl Into<String>) { <quire::cluster::Schema>::file(a0, a1, a2, a3) }
fn f388<'s>(a0: &'s mut quire::cluster::Schema, a1: quire::cluster::Check) { <quire::cluster::Schema>::check(a0, a1) }
fn f389<'s>(a0: &'s mut quire::cluster::Schema, a1: quire::cluster::Hook) { <quire::cluster::Schema>::hook(a0, a1) }
fn f390<'s>(a0: &'s mut quire::cluster::Schema, a1: quire::cluster::Finish) { <quire::cluster::Schema>::finish(a0, a1) }
async fn f391<'s>(a0: &'s quire::cluster::Schema, a1: &dyn quire::cluster::Database) -> Result<u64, quire::cluster::Error> { <quire::cluster::Schema>::ensure(a0, a1).await }
fn f392() where quire::cluster::Schema: Clone + Default {}
fn f393() where quire::cluster::Schema: Send + Sync {}
use quire::cluster::Update as _;
fn f395(a0: &str, a1: &str) -> quire::cluster::Update { <quire::cluster::Update>::sql(a0, a1) }
fn f396(a0: &str, a1: impl for<'t> Fn (&'t mut dyn quire::cluster::Tx) -> futures::future::BoxFuture<'t, Result<(), quire::cluster::Error>> + Send + Sync + 'static) -> quire::cluster::Update { <quire::cluster::Update>::function(a0, a1) }
fn f397<'s>(a0: &'s quire::cluster::Update) -> &'s str { <quire::cluster::Update>::name(a0) }
fn f398() where quire::cluster::Update: std::fmt::Debug {}
fn f399() where quire::cluster::Update: Clone {}
fn f400() where quire::cluster::Update: Send + Sync {}
use quire::cluster::script as _;
async fn f402(a0: &mut dyn quire::cluster::Tx, a1: &str, a2: &str) -> Result<(), quire::cluster::Error> { quire::cluster::script(a0, a1, a2).await }
use quire::cluster::Gate as _;
fn f404() { let _: quire::cluster::Gate = quire::cluster::Gate::Starting {  }; }
fn f405() { let _: quire::cluster::Gate = quire::cluster::Gate::Ready {  }; }
fn f406(a0: usize) { let _: quire::cluster::Gate = quire::cluster::Gate::Waiting { 0: a0 }; }
fn f407() { let _: quire::cluster::Gate = quire::cluster::Gate::Behind {  }; }
fn f408() { let _: quire::cluster::Gate = quire::cluster::Gate::Inconsistent {  }; }
fn f409(a0: String) { let _: quire::cluster::Gate = quire::cluster::Gate::Failed { 0: a0 }; }
fn f411() where quire::cluster::Gate: std::fmt::Display {}
fn f412() where quire::cluster::Gate: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f413() where quire::cluster::Gate: Send + Sync {}
use quire::cluster::NodeStatus as _;
fn f415() { let _: quire::cluster::NodeStatus = quire::cluster::NodeStatus::Online {  }; }
fn f416(a0: std::time::Duration) { let _: quire::cluster::NodeStatus = quire::cluster::NodeStatus::Offline { 0: a0 }; }
fn f417() { let _: quire::cluster::NodeStatus = quire::cluster::NodeStatus::Blocked {  }; }
fn f418() { let _: quire::cluster::NodeStatus = quire::cluster::NodeStatus::NeedsUpgrade {  }; }
fn f419() { let _: quire::cluster::NodeStatus = quire::cluster::NodeStatus::Broken {  }; }
fn f421() where quire::cluster::NodeStatus: std::fmt::Display {}
fn f422<'s>(a0: &'s quire::cluster::NodeStatus) -> String { <quire::cluster::NodeStatus>::message(a0) }
fn f423(a0: &[quire::cluster::nodes::NodeRow], a1: i64, a2: std::time::Duration) -> Vec<quire::cluster::NodeStatus> { <quire::cluster::NodeStatus>::of(a0, a1, a2) }
fn f424() where quire::cluster::NodeStatus: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f425() where quire::cluster::NodeStatus: Send + Sync {}
use quire::cluster::Notify as _;
fn f427<'a, X: quire::cluster::Notify>(a0: &'a X, a1: &'a quire::cluster::nodes::NodeRow) -> futures::future::BoxFuture<'a, Result<(), String>> { <X as quire::cluster::Notify>::upgraded(a0, a1) }
struct f428<X>(X); impl<X> quire::cluster::Notify for f428<X> where Self: Send + Sync + 'static { fn upgraded<'a> (&'a self, peer : &'a quire::cluster::nodes::NodeRow) -> futures::future::BoxFuture<'a, Result<(), String>>  { panic!() } }
use quire::cluster::Polling as _;
fn f430(a0: std::sync::Arc<dyn quire::cluster::Database>, a1: std::sync::Arc<dyn quire::cluster::Sleeper>, a2: std::time::Duration) -> quire::cluster::Polling { <quire::cluster::Polling>::new(a0, a1, a2) }
fn f431() where quire::cluster::Polling: quire::cluster::Watch {}
fn f432() where quire::cluster::Polling: Send + Sync {}
use quire::cluster::Signal as _;
fn f434() where quire::cluster::Signal: Default {}
fn f435<'s>(a0: &'s quire::cluster::Signal) { <quire::cluster::Signal>::notify(a0) }
fn f436() where quire::cluster::Signal: quire::cluster::Watch {}
fn f437() where quire::cluster::Signal: std::fmt::Debug {}
fn f438() where quire::cluster::Signal: Send + Sync {}
use quire::cluster::WaitOptions as _;
fn f440(it: quire::cluster::WaitOptions) { let _: &quire::cluster::WhenBehind = &it.when_behind; }
fn f441(it: quire::cluster::WaitOptions) { let _: &Option<std::time::Duration> = &it.recheck; }
fn f442(it: quire::cluster::WaitOptions) { let _: &tokio_util::sync::CancellationToken = &it.cancel; }
fn f443(it: quire::cluster::WaitOptions) { let quire::cluster::WaitOptions { when_behind: _, recheck: _, cancel: _ } = it; }
fn f444() where quire::cluster::WaitOptions: Clone + std::fmt::Debug + Default {}
fn f445() where quire::cluster::WaitOptions: Send + Sync {}
use quire::cluster::Watch as _;
fn f447<'s, X: quire::cluster::Watch>(a0: &'s X) -> u64 { <X as quire::cluster::Watch>::version(a0) }
fn f448<'s, X: quire::cluster::Watch>(a0: &'s X, a1: u64) -> futures::future::BoxFuture<'s, ()> { <X as quire::cluster::Watch>::changed(a0, a1) }
struct f449<X>(X); impl<X> quire::cluster::Watch for f449<X> where Self: Send + Sync { fn version (&self) -> u64  { panic!() } fn changed (&self, seen : u64) -> futures::future::BoxFuture<'_, ()>  { panic!() } }
use quire::cluster::WhenBehind as _;
fn f451() { let _: quire::cluster::WhenBehind = quire::cluster::WhenBehind::Exit {  }; }
fn f452() { let _: quire::cluster::WhenBehind = quire::cluster::WhenBehind::Wait {  }; }
fn f453(it: quire::cluster::WhenBehind) { use quire::cluster::WhenBehind as E; match it { E::Exit { .. } | E::Wait { .. } => {} } }
fn f454() where quire::cluster::WhenBehind: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f455() where quire::cluster::WhenBehind: Send + Sync {}
use quire::codec::Malformed as _;
fn f457(it: quire::codec::Malformed) { let _: &usize = &it.offset; }
fn f458(it: quire::codec::Malformed) { let _: &&'static str = &it.what; }
fn f459(it: quire::codec::Malformed) { let quire::codec::Malformed { offset: _, what: _ } = it; }
fn f460() where quire::codec::Malformed: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f461() where quire::codec::Malformed: Send + Sync {}
use quire::codec::Reader as _;
use quire::codec::put_bytes_u32 as _;
fn f471(a0: &mut Vec<u8>, a1: &[u8]) -> Option<()> { quire::codec::put_bytes_u32(a0, a1) }
use quire::disk::real as _;
use quire::disk::Disk as _;
fn f475<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<std::sync::Arc<dyn quire::disk::DiskFile>> { <X as quire::disk::Disk>::create(a0, a1) }
fn f476<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<std::sync::Arc<dyn quire::disk::DiskFile>> { <X as quire::disk::Disk>::open(a0, a1) }
fn f477<'s, X: quire::disk::Disk>(a0: &'s X) -> std::io::Result<std::sync::Arc<dyn quire::disk::DiskFile>> { <X as quire::disk::Disk>::temp(a0) }
fn f478<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str, a2: &str) -> std::io::Result<()> { <X as quire::disk::Disk>::rename(a0, a1, a2) }
fn f479<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<()> { <X as quire::disk::Disk>::remove(a0, a1) }
fn f480<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<bool> { <X as quire::disk::Disk>::exists(a0, a1) }
fn f481<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<Vec<String>> { <X as quire::disk::Disk>::list(a0, a1) }
fn f482<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<()> { <X as quire::disk::Disk>::create_dir(a0, a1) }
fn f483<'s, X: quire::disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<()> { <X as quire::disk::Disk>::sync_dir(a0, a1) }
fn f484<'s, X: quire::disk::Disk>(a0: &'s X) -> std::io::Result<u64> { <X as quire::disk::Disk>::available_bytes(a0) }
fn f485<'s, X: quire::disk::Disk>(a0: &'s X, a1: Option<u64>) { <X as quire::disk::Disk>::set_budget(a0, a1) }
struct f486<X>(X); impl<X> quire::disk::Disk for f486<X> where Self: Send + Sync + 'static { fn create (&self, path : &str) -> std::io::Result<std::sync::Arc<dyn quire::disk::DiskFile>>  { panic!() } fn open (&self, path : &str) -> std::io::Result<std::sync::Arc<dyn quire::disk::DiskFile>>  { panic!() } fn temp (&self) -> std::io::Result<std::sync::Arc<dyn quire::disk::DiskFile>>  { panic!() } fn rename (&self, from : &str, to : &str) -> std::io::Result<()>  { panic!() } fn remove (&self, path : &str) -> std::io::Result<()>  { panic!() } fn exists (&self, path : &str) -> std::io::Result<bool>  { panic!() } fn list (&self, dir : &str) -> std::io::Result<Vec<String>>  { panic!() } fn create_dir (&self, dir : &str) -> std::io::Result<()>  { panic!() } fn sync_dir (&self, dir : &str) -> std::io::Result<()>  { panic!() } fn available_bytes (&self) -> std::io::Result<u64>  { panic!() } fn set_budget (&self, bytes_max : Option<u64>)  { panic!() } }
use quire::disk::DiskFile as _;
fn f488<'s, X: quire::disk::DiskFile>(a0: &'s X, a1: &mut [u8], a2: u64) -> std::io::Result<usize> { <X as quire::disk::DiskFile>::read_at(a0, a1, a2) }
fn f489<'s, X: quire::disk::DiskFile>(a0: &'s X, a1: &[u8], a2: u64) -> std::io::Result<()> { <X as quire::disk::DiskFile>::write_at(a0, a1, a2) }
fn f490<'s, X: quire::disk::DiskFile>(a0: &'s X) -> std::io::Result<()> { <X as quire::disk::DiskFile>::sync(a0) }
fn f491<'s, X: quire::disk::DiskFile>(a0: &'s X, a1: u64) -> std::io::Result<()> { <X as quire::disk::DiskFile>::set_len(a0, a1) }
fn f492<'s, X: quire::disk::DiskFile>(a0: &'s X) -> std::io::Result<u64> { <X as quire::disk::DiskFile>::len(a0) }
fn f493<'s, X: quire::disk::DiskFile>(a0: &'s X) -> std::io::Result<bool> { <X as quire::disk::DiskFile>::is_empty(a0) }
fn f494<'s, X: quire::disk::DiskFile>(a0: &'s X, a1: u64) -> std::io::Result<()> { <X as quire::disk::DiskFile>::allocate(a0, a1) }
fn f495<'s, X: quire::disk::DiskFile>(a0: &'s X, a1: quire::disk::SqliteLock) -> std::io::Result<()> { <X as quire::disk::DiskFile>::sqlite_lock(a0, a1) }
struct f496<X>(X); impl<X> quire::disk::DiskFile for f496<X> where Self: Send + Sync + 'static { fn read_at (&self, buf : &mut [u8], offset : u64) -> std::io::Result<usize>  { panic!() } fn write_at (&self, data : &[u8], offset : u64) -> std::io::Result<()>  { panic!() } fn sync (&self) -> std::io::Result<()>  { panic!() } fn set_len (&self, len : u64) -> std::io::Result<()>  { panic!() } fn len (&self) -> std::io::Result<u64>  { panic!() } fn allocate (&self, len : u64) -> std::io::Result<()>  { panic!() } fn sqlite_lock (&self, level : quire::disk::SqliteLock) -> std::io::Result<()>  { panic!() } }
use quire::disk::SqliteLock as _;
fn f498() { let _: quire::disk::SqliteLock = quire::disk::SqliteLock::Unlocked {  }; }
fn f499() { let _: quire::disk::SqliteLock = quire::disk::SqliteLock::Reserved {  }; }
fn f500() { let _: quire::disk::SqliteLock = quire::disk::SqliteLock::Exclusive {  }; }
fn f501(it: quire::disk::SqliteLock) { use quire::disk::SqliteLock as E; match it { E::Unlocked { .. } | E::Reserved { .. } | E::Exclusive { .. } => {} } }
fn f502() where quire::disk::SqliteLock: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f503() where quire::disk::SqliteLock: Send + Sync {}
use quire::disk::read_exact_at as _;
fn f505(a0: &dyn quire::disk::DiskFile, a1: &mut [u8], a2: u64) -> std::io::Result<()> { quire::disk::read_exact_at(a0, a1, a2) }
use quire::disk::read_all as _;
fn f507(a0: &dyn quire::disk::Disk, a1: &str) -> std::io::Result<Vec<u8>> { quire::disk::read_all(a0, a1) }
use quire::disk::replace as _;
fn f509(a0: &dyn quire::disk::Disk, a1: &str, a2: &[u8]) -> std::io::Result<()> { quire::disk::replace(a0, a1, a2) }
use quire::disk::RealDisk as _;
fn f555(a0: &std::path::Path) -> std::io::Result<std::sync::Arc<quire::disk::RealDisk>> { <quire::disk::RealDisk>::open(a0) }
fn f556(a0: &std::path::Path) -> std::io::Result<std::sync::Arc<quire::disk::RealDisk>> { <quire::disk::RealDisk>::open_shared(a0) }
fn f557(a0: std::sync::Arc<quire::disk::RealDisk>, a1: u64) -> std::sync::Arc<quire::disk::RealDisk> { <quire::disk::RealDisk>::with_budget(a0, a1) }
fn f558<'s>(a0: &'s quire::disk::RealDisk) -> &'s std::path::Path { <quire::disk::RealDisk>::root(a0) }
fn f559() where quire::disk::RealDisk: quire::disk::Disk {}
fn f560() where quire::disk::RealDisk: Send + Sync {}
use quire::disk::Room as _;
fn f562() where quire::disk::Room: Default {}
fn f565<'s>(a0: &'s quire::disk::Room) -> u64 { <quire::disk::Room>::beyond_bytes(a0) }
fn f566<'s>(a0: &'s quire::disk::Room) -> bool { <quire::disk::Room>::is_short(a0) }
fn f567() where quire::disk::Room: Send + Sync {}
use quire::driver::sql as _;
use quire::driver::store as _;
use quire::driver::Options as _;
fn f571(it: quire::driver::Options) { let _: &std::time::Duration = &it.call_timeout; }
fn f572(it: quire::driver::Options) { let _: &std::time::Duration = &it.dial_timeout; }
fn f573(it: quire::driver::Options) { let _: &std::time::Duration = &it.probe_timeout; }
fn f574(it: quire::driver::Options) { let _: &usize = &it.connections_max; }
fn f575(it: quire::driver::Options) { let _: &usize = &it.waiters_max; }
fn f576(it: quire::driver::Options) { let _: &std::time::Duration = &it.cancel_timeout; }
fn f577(it: quire::driver::Options) { let _: &std::time::Duration = &it.refresh_every; }
fn f578(it: quire::driver::Options) { let _: &quire::driver::ReadFrom = &it.read_from; }
fn f579(it: quire::driver::Options) { let _: &usize = &it.result_bytes_max; }
fn f580(it: quire::driver::Options) { let _: &std::sync::Arc<dyn quire::driver::Dial> = &it.dial; }
fn f581(it: quire::driver::Options) { let _: &bool = &it.request_ids; }
fn f582(it: quire::driver::Options) { let _: &std::sync::Arc<dyn quire::base::Randomness> = &it.random; }
fn f584() where quire::driver::Options: Default {}
fn f585() where quire::driver::Options: Clone {}
fn f586() where quire::driver::Options: Send + Sync {}
use quire::driver::Client as _;
async fn f588<'s>(a0: &'s quire::driver::Client, a1: &str) -> Result<quire::driver::Dump, quire::driver::DriverError> { <quire::driver::Client>::dump(a0, a1).await }
fn f589<'s>(a0: &'s quire::driver::Client) -> quire::driver::RequestId { <quire::driver::Client>::request_id(a0) }
fn f590<A: Into<String>>(a0: impl IntoIterator<Item = A>, a1: quire::driver::Options) -> Result<quire::driver::Client, quire::driver::DriverError> { <quire::driver::Client>::new::<A>(a0, a1) }
fn f591(a0: std::sync::Arc<dyn quire::driver::ServerStore>, a1: quire::driver::Options) -> quire::driver::Client { <quire::driver::Client>::with_store(a0, a1) }
fn f592<'s>(a0: &'s quire::driver::Client, a1: &str) -> Result<quire::driver::Client, quire::driver::DriverError> { <quire::driver::Client>::at(a0, a1) }
async fn f593<'s>(a0: &'s quire::driver::Client, a1: std::time::Duration) -> bool { <quire::driver::Client>::close(a0, a1).await }
fn f595<'s>(a0: &'s quire::driver::Client, a1: &str) -> quire::driver::Database { <quire::driver::Client>::database(a0, a1) }
async fn f596<'s>(a0: &'s quire::driver::Client) -> Result<quire::driver::Leader, quire::driver::DriverError> { <quire::driver::Client>::leader(a0).await }
async fn f597<'s>(a0: &'s quire::driver::Client) -> Result<Vec<quire::driver::NodeInfo>, quire::driver::DriverError> { <quire::driver::Client>::cluster(a0).await }
async fn f598<'s>(a0: &'s quire::driver::Client) -> Result<(), quire::driver::DriverError> { <quire::driver::Client>::ping(a0).await }
async fn f599<'s>(a0: &'s quire::driver::Client, a1: u64, a2: &str) -> Result<(), quire::driver::DriverError> { <quire::driver::Client>::add(a0, a1, a2).await }
async fn f600<'s>(a0: &'s quire::driver::Client, a1: u64, a2: quire::base::Role) -> Result<(), quire::driver::DriverError> { <quire::driver::Client>::assign(a0, a1, a2).await }
async fn f601<'s>(a0: &'s quire::driver::Client, a1: u64) -> Result<(), quire::driver::DriverError> { <quire::driver::Client>::remove(a0, a1).await }
async fn f602<'s>(a0: &'s quire::driver::Client, a1: Option<u64>) -> Result<(), quire::driver::DriverError> { <quire::driver::Client>::transfer(a0, a1).await }
async fn f603<'s>(a0: &'s quire::driver::Client) -> Result<quire::driver::Description, quire::driver::DriverError> { <quire::driver::Client>::describe(a0).await }
async fn f604<'s>(a0: &'s quire::driver::Client, a1: u64) -> Result<(), quire::driver::DriverError> { <quire::driver::Client>::set_weight(a0, a1).await }
async fn f605<'s>(a0: &'s quire::driver::Client, a1: &str, a2: bool) -> Result<quire::driver::Digest, quire::driver::DriverError> { <quire::driver::Client>::digest(a0, a1, a2).await }
async fn f606<'s>(a0: &'s quire::driver::Client) -> Result<Vec<String>, quire::driver::DriverError> { <quire::driver::Client>::databases(a0).await }
async fn f607<'s>(a0: &'s quire::driver::Client, a1: &str) -> Result<(), quire::driver::DriverError> { <quire::driver::Client>::checkpoint(a0, a1).await }
async fn f608<'s>(a0: &'s quire::driver::Client) -> Result<quire::driver::Status, quire::driver::DriverError> { <quire::driver::Client>::status(a0).await }
async fn f609<'s>(a0: &'s quire::driver::Client) -> Result<quire::driver::SchemaStatus, quire::driver::DriverError> { <quire::driver::Client>::schema(a0).await }
async fn f610<'s>(a0: &'s quire::driver::Client, a1: quire::wire::Request) -> Result<quire::wire::Response, quire::driver::DriverError> { <quire::driver::Client>::request(a0, a1).await }
fn f611() where quire::driver::Client: Clone {}
fn f612() where quire::driver::Client: Send + Sync {}
use quire::driver::Leader as _;
fn f614(it: quire::driver::Leader) { let _: &u64 = &it.id; }
fn f615(it: quire::driver::Leader) { let _: &String = &it.address; }
fn f616(it: quire::driver::Leader) { let quire::driver::Leader { id: _, address: _ } = it; }
fn f617() where quire::driver::Leader: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f618() where quire::driver::Leader: Send + Sync {}
use quire::driver::Description as _;
fn f620(it: quire::driver::Description) { let _: &u64 = &it.failure_domain; }
fn f621(it: quire::driver::Description) { let _: &u64 = &it.weight; }
fn f622(it: quire::driver::Description) { let quire::driver::Description { failure_domain: _, weight: _ } = it; }
fn f623() where quire::driver::Description: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f624() where quire::driver::Description: Send + Sync {}
use quire::driver::Dial as _;
fn f626<'a, X: quire::driver::Dial>(a0: &'a X, a1: &'a str) -> futures::future::BoxFuture<'a, std::io::Result<Box<dyn quire::driver::Stream>>> { <X as quire::driver::Dial>::dial(a0, a1) }
struct f627<X>(X); impl<X> quire::driver::Dial for f627<X> where Self: Send + Sync { fn dial<'a> (&'a self, address : &'a str) -> futures::future::BoxFuture<'a, std::io::Result<Box<dyn quire::driver::Stream>>>  { panic!() } }
use quire::driver::PlainDial as _;
fn f629() where quire::driver::PlainDial: quire::driver::Dial {}
fn f630() where quire::driver::PlainDial: Clone + Copy + std::fmt::Debug + Default {}
fn f631() where quire::driver::PlainDial: Send + Sync {}
use quire::driver::Stream as _;
use quire::driver::TransactionOptions as _;
fn f635(it: quire::driver::TransactionOptions) { let _: &quire::driver::Begin = &it.begin; }
fn f636(it: quire::driver::TransactionOptions) { let _: &u32 = &it.retries_max; }
fn f637(it: quire::driver::TransactionOptions) { let quire::driver::TransactionOptions { begin: _, retries_max: _ } = it; }
fn f638() where quire::driver::TransactionOptions: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f639() where quire::driver::TransactionOptions: Send + Sync {}
use quire::driver::Database as _;
async fn f642<'s, T, E, F>(a0: &'s quire::driver::Database, a1: impl FnOnce (quire::driver::Transaction) -> F) -> Result<T, E> where E : From<quire::driver::DriverError>, F : Future<Output = Result<T, E>> { <quire::driver::Database>::transaction::<T, E, F>(a0, a1).await }
async fn f643<'s, T, E, F>(a0: &'s quire::driver::Database, a1: quire::driver::TransactionOptions, a2: impl FnMut (quire::driver::Transaction) -> F) -> Result<T, E> where E : From<quire::driver::DriverError>, F : Future<Output = Result<T, E>> { <quire::driver::Database>::transaction_with::<T, E, F>(a0, a1, a2).await }
fn f644<'s>(a0: &'s quire::driver::Database) -> &'s str { <quire::driver::Database>::name(a0) }
fn f645(a0: quire::driver::Database, a1: quire::driver::ReadLevel) -> quire::driver::Database { <quire::driver::Database>::read_level(a0, a1) }
fn f646(a0: quire::driver::Database, a1: quire::driver::ReadFrom) -> quire::driver::Database { <quire::driver::Database>::read_from(a0, a1) }
fn f647(a0: quire::driver::Database, a1: std::time::Duration) -> quire::driver::Database { <quire::driver::Database>::max_staleness(a0, a1) }
fn f648(a0: quire::driver::Database, a1: std::time::Duration) -> quire::driver::Database { <quire::driver::Database>::timeout(a0, a1) }
async fn f649<'s>(a0: &'s quire::driver::Database, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::ExecResult, quire::driver::DriverError> { <quire::driver::Database>::execute(a0, a1, a2).await }
async fn f650<'s>(a0: &'s quire::driver::Database, a1: &str) -> Result<quire::driver::ExecResult, quire::driver::DriverError> { <quire::driver::Database>::execute_batch(a0, a1).await }
async fn f651<'s>(a0: &'s quire::driver::Database, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::Rows, quire::driver::DriverError> { <quire::driver::Database>::query(a0, a1, a2).await }
async fn f652<'s, T: serde::de::DeserializeOwned>(a0: &'s quire::driver::Database, a1: &str, a2: Vec<quire::driver::Value>) -> Result<Vec<T>, quire::driver::DriverError> { <quire::driver::Database>::query_as::<T>(a0, a1, a2).await }
async fn f654<'s>(a0: &'s quire::driver::Database, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::RowStream<'static>, quire::driver::DriverError> { <quire::driver::Database>::query_stream(a0, a1, a2).await }
async fn f655<'s>(a0: &'s quire::driver::Database, a1: &str) -> Result<quire::driver::Statement, quire::driver::DriverError> { <quire::driver::Database>::prepare(a0, a1).await }
async fn f656<'s>(a0: &'s quire::driver::Database) -> Result<quire::driver::Transaction, quire::driver::DriverError> { <quire::driver::Database>::begin(a0).await }
async fn f657<'s>(a0: &'s quire::driver::Database, a1: quire::driver::Begin) -> Result<quire::driver::Transaction, quire::driver::DriverError> { <quire::driver::Database>::begin_with(a0, a1).await }
fn f658<'s>(a0: &'s quire::driver::Database) -> quire::driver::Session { <quire::driver::Database>::session(a0) }
async fn f659<'s>(a0: &'s quire::driver::Database, a1: &quire::driver::RequestId, a2: &str, a3: Vec<quire::driver::Value>) -> Result<quire::driver::ExecResult, quire::driver::DriverError> { <quire::driver::Database>::execute_once(a0, a1, a2, a3).await }
async fn f660<'s>(a0: &'s quire::driver::Database, a1: &quire::driver::RequestId, a2: &str, a3: Vec<quire::driver::Value>) -> Result<quire::driver::Rows, quire::driver::DriverError> { <quire::driver::Database>::query_once(a0, a1, a2, a3).await }
async fn f661<'s>(a0: &'s quire::driver::Database, a1: &quire::driver::RequestId, a2: quire::driver::Begin) -> Result<quire::driver::BeginOnce, quire::driver::DriverError> { <quire::driver::Database>::begin_once(a0, a1, a2).await }
async fn f662<'s, E, F>(a0: &'s quire::driver::Database, a1: &quire::driver::RequestId, a2: impl FnMut (quire::driver::Transaction) -> F) -> Result<Vec<u8>, E> where E : From<quire::driver::DriverError>, F : Future<Output = Result<Vec<u8>, E>> { <quire::driver::Database>::transaction_once::<E, F>(a0, a1, a2).await }
fn f663() where quire::driver::Database: Clone {}
fn f664() where quire::driver::Database: Send + Sync {}
use quire::driver::Statement as _;
fn f666<'s>(a0: &'s quire::driver::Statement) -> &'s str { <quire::driver::Statement>::sql(a0) }
fn f667<'s>(a0: &'s quire::driver::Statement) -> u64 { <quire::driver::Statement>::parameters(a0) }
async fn f668<'s>(a0: &'s quire::driver::Statement, a1: Vec<quire::driver::Value>) -> Result<quire::driver::ExecResult, quire::driver::DriverError> { <quire::driver::Statement>::execute(a0, a1).await }
async fn f669<'s>(a0: &'s quire::driver::Statement, a1: Vec<quire::driver::Value>) -> Result<quire::driver::Rows, quire::driver::DriverError> { <quire::driver::Statement>::query(a0, a1).await }
async fn f670<'s, T: serde::de::DeserializeOwned>(a0: &'s quire::driver::Statement, a1: Vec<quire::driver::Value>) -> Result<Vec<T>, quire::driver::DriverError> { <quire::driver::Statement>::query_as::<T>(a0, a1).await }
async fn f671<'s>(a0: &'s quire::driver::Statement, a1: Vec<quire::driver::Value>) -> Result<quire::driver::RowStream<'static>, quire::driver::DriverError> { <quire::driver::Statement>::query_stream(a0, a1).await }
fn f672() where quire::driver::Statement: Clone {}
fn f673() where quire::driver::Statement: Send + Sync {}
use quire::driver::Dump as _;
fn f675() where quire::driver::Dump: quire::cluster::Pieces {}
fn f676<'s>(a0: &'s quire::driver::Dump) -> u64 { <quire::driver::Dump>::bytes(a0) }
async fn f677<'s>(a0: &'s mut quire::driver::Dump) -> Result<Option<bytes::Bytes>, quire::driver::DriverError> { <quire::driver::Dump>::piece(a0).await }
fn f678() where quire::driver::Dump: Send + Sync {}
use quire::driver::Attempt as _;
fn f680(it: quire::driver::Attempt) { let _: &String = &it.address; }
fn f681(it: quire::driver::Attempt) { let _: &quire::driver::Outcome = &it.outcome; }
fn f682(it: quire::driver::Attempt) { let quire::driver::Attempt { address: _, outcome: _ } = it; }
fn f683() where quire::driver::Attempt: std::fmt::Display {}
fn f684() where quire::driver::Attempt: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f685() where quire::driver::Attempt: Send + Sync {}
use quire::driver::DriverError as _;
fn f687(a0: String, a1: Vec<quire::driver::Attempt>) { let _: quire::driver::DriverError = quire::driver::DriverError::NoLeader { why: a0, attempts: a1 }; }
fn f688(a0: u64, a1: String) { let _: quire::driver::DriverError = quire::driver::DriverError::Sqlite { code: a0, message: a1 }; }
fn f689(a0: String) { let _: quire::driver::DriverError = quire::driver::DriverError::OutcomeUnknown { cause: a0 }; }
fn f690(a0: String) { let _: quire::driver::DriverError = quire::driver::DriverError::TransactionLost { cause: a0 }; }
fn f691(a0: quire::driver::Attempt) { let _: quire::driver::DriverError = quire::driver::DriverError::Member { attempt: a0 }; }
fn f692(a0: String) { let _: quire::driver::DriverError = quire::driver::DriverError::StreamBroken { cause: a0 }; }
fn f693(a0: String) { let _: quire::driver::DriverError = quire::driver::DriverError::TimedOut { 0: a0 }; }
fn f694(a0: usize) { let _: quire::driver::DriverError = quire::driver::DriverError::Overloaded { waiters_max: a0 }; }
fn f695() { let _: quire::driver::DriverError = quire::driver::DriverError::Closed {  }; }
fn f696(a0: usize, a1: String) { let _: quire::driver::DriverError = quire::driver::DriverError::Row { row: a0, problem: a1 }; }
fn f697(a0: usize) { let _: quire::driver::DriverError = quire::driver::DriverError::ResultTooLarge { bytes_max: a0 }; }
fn f698(a0: String) { let _: quire::driver::DriverError = quire::driver::DriverError::Invalid { 0: a0 }; }
fn f700<'s>(a0: &'s quire::driver::DriverError) -> quire::base::Fate { <quire::driver::DriverError>::fate(a0) }
fn f701<'s>(a0: &'s quire::driver::DriverError) -> bool { <quire::driver::DriverError>::is_busy(a0) }
fn f702() where quire::driver::DriverError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f703() where quire::driver::DriverError: Send + Sync {}
use quire::driver::Outcome as _;
fn f705() { let _: quire::driver::Outcome = quire::driver::Outcome::Refused {  }; }
fn f706(a0: String) { let _: quire::driver::Outcome = quire::driver::Outcome::Unreachable { 0: a0 }; }
fn f707(a0: std::time::Duration) { let _: quire::driver::Outcome = quire::driver::Outcome::TimedOut { 0: a0 }; }
fn f708(a0: String) { let _: quire::driver::Outcome = quire::driver::Outcome::Broke { 0: a0 }; }
fn f711() { let _: quire::driver::Outcome = quire::driver::Outcome::NotLeader {  }; }
fn f714() where quire::driver::Outcome: std::fmt::Display {}
fn f715() where quire::driver::Outcome: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f716() where quire::driver::Outcome: Send + Sync {}
use quire::driver::Metrics as _;
use quire::driver::BeginOnce as _;
fn f719(a0: quire::driver::Transaction) { let _: quire::driver::BeginOnce = quire::driver::BeginOnce::Begun { 0: a0 }; }
fn f722() where quire::driver::BeginOnce: Send + Sync {}
use quire::driver::RequestId as _;
fn f724(a0: [u8 ; 16], a1: std::time::Duration) -> quire::driver::RequestId { <quire::driver::RequestId>::given(a0, a1) }
fn f725<'s>(a0: &'s quire::driver::RequestId) -> [u8 ; 16] { <quire::driver::RequestId>::bytes(a0) }
fn f726() where quire::driver::RequestId: Clone + std::fmt::Debug {}
fn f727() where quire::driver::RequestId: Send + Sync {}
use quire::driver::ExecResult as _;
fn f729(it: quire::driver::ExecResult) { let _: &i64 = &it.last_insert_id; }
fn f730(it: quire::driver::ExecResult) { let _: &u64 = &it.rows_affected; }
fn f731(it: quire::driver::ExecResult) { let quire::driver::ExecResult { last_insert_id: _, rows_affected: _ } = it; }
fn f732() where quire::driver::ExecResult: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f733() where quire::driver::ExecResult: Send + Sync {}
use quire::driver::RowStream as _;
fn f735<'a, 's>(a0: &'s quire::driver::RowStream<'a>) -> &'s [String] { <quire::driver::RowStream<'a>>::columns(a0) }
async fn f737<'a>(a0: quire::driver::RowStream<'a>) -> Result<(), quire::driver::DriverError> { <quire::driver::RowStream<'a>>::interrupt(a0).await }
use quire::driver::Rows as _;
fn f739(it: quire::driver::Rows) { let _: &Vec<String> = &it.columns; }
fn f741(it: quire::driver::Rows) { let quire::driver::Rows { columns: _, rows: _ } = it; }
fn f743<'s, T: serde::de::DeserializeOwned>(a0: &'s quire::driver::Rows) -> Result<Vec<T>, quire::driver::DriverError> { <quire::driver::Rows>::to::<T>(a0) }
fn f745() where quire::driver::Rows: Clone + std::fmt::Debug + Default + PartialEq {}
fn f746() where quire::driver::Rows: Send + Sync {}
use quire::driver::Session as _;
fn f748<'s>(a0: &'s mut quire::driver::Session, a1: std::time::Duration) { <quire::driver::Session>::set_timeout(a0, a1) }
fn f749<'s>(a0: &'s quire::driver::Session) -> bool { <quire::driver::Session>::in_transaction(a0) }
fn f750<'s>(a0: &'s mut quire::driver::Session) { <quire::driver::Session>::abandon(a0) }
async fn f751<'s>(a0: &'s mut quire::driver::Session, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::ExecResult, quire::driver::DriverError> { <quire::driver::Session>::execute(a0, a1, a2).await }
async fn f752<'s>(a0: &'s mut quire::driver::Session, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::Rows, quire::driver::DriverError> { <quire::driver::Session>::query(a0, a1, a2).await }
async fn f753<'s>(a0: &'s mut quire::driver::Session, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::RowStream<'s>, quire::driver::DriverError> { <quire::driver::Session>::query_stream(a0, a1, a2).await }
fn f754() where quire::driver::Session: Send + Sync {}
use quire::driver::ReadFrom as _;
fn f756() { let _: quire::driver::ReadFrom = quire::driver::ReadFrom::Leader {  }; }
fn f757() { let _: quire::driver::ReadFrom = quire::driver::ReadFrom::Any {  }; }
fn f758(it: quire::driver::ReadFrom) { use quire::driver::ReadFrom as E; match it { E::Leader { .. } | E::Any { .. } => {} } }
fn f759() where quire::driver::ReadFrom: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f760() where quire::driver::ReadFrom: Send + Sync {}
use quire::driver::MemoryStore as _;
fn f762(a0: Vec<quire::driver::Server>) -> quire::driver::MemoryStore { <quire::driver::MemoryStore>::new(a0) }
fn f763() where quire::driver::MemoryStore: quire::driver::ServerStore {}
fn f764() where quire::driver::MemoryStore: std::fmt::Debug + Default {}
fn f765() where quire::driver::MemoryStore: Send + Sync {}
use quire::driver::Role as _;
use quire::driver::Server as _;
fn f768(it: quire::driver::Server) { let _: &u64 = &it.id; }
fn f769(it: quire::driver::Server) { let _: &String = &it.address; }
fn f770(it: quire::driver::Server) { let _: &quire::base::Role = &it.role; }
fn f771(it: quire::driver::Server) { let quire::driver::Server { id: _, address: _, role: _ } = it; }
fn f772(a0: impl Into<String>) -> quire::driver::Server { <quire::driver::Server>::at(a0) }
fn f773() where quire::driver::Server: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f774() where quire::driver::Server: Send + Sync {}
use quire::driver::ServerStore as _;
fn f776<'s, X: quire::driver::ServerStore>(a0: &'s X) -> futures::future::BoxFuture<'s, std::io::Result<Vec<quire::driver::Server>>> { <X as quire::driver::ServerStore>::get(a0) }
fn f777<'s, X: quire::driver::ServerStore>(a0: &'s X, a1: Vec<quire::driver::Server>) -> futures::future::BoxFuture<'s, std::io::Result<()>> { <X as quire::driver::ServerStore>::set(a0, a1) }
struct f778<X>(X); impl<X> quire::driver::ServerStore for f778<X> where Self: Send + Sync + 'static { fn get (&self) -> futures::future::BoxFuture<'_, std::io::Result<Vec<quire::driver::Server>>>  { panic!() } fn set (&self, servers : Vec<quire::driver::Server>) -> futures::future::BoxFuture<'_, std::io::Result<()>>  { panic!() } }
use quire::driver::SqliteStore as _;
fn f780(a0: impl Into<std::path::PathBuf>) -> quire::driver::SqliteStore { <quire::driver::SqliteStore>::new(a0) }
fn f781() where quire::driver::SqliteStore: quire::driver::ServerStore {}
fn f782() where quire::driver::SqliteStore: Send + Sync {}
use quire::driver::YamlStore as _;
fn f784(a0: impl Into<std::path::PathBuf>) -> quire::driver::YamlStore { <quire::driver::YamlStore>::new(a0) }
fn f785() where quire::driver::YamlStore: quire::driver::ServerStore {}
fn f786() where quire::driver::YamlStore: Clone + std::fmt::Debug {}
fn f787() where quire::driver::YamlStore: Send + Sync {}
use quire::driver::Begin as _;
fn f789() { let _: quire::driver::Begin = quire::driver::Begin::Deferred {  }; }
fn f790() { let _: quire::driver::Begin = quire::driver::Begin::Immediate {  }; }
fn f791() { let _: quire::driver::Begin = quire::driver::Begin::Exclusive {  }; }
fn f792(it: quire::driver::Begin) { use quire::driver::Begin as E; match it { E::Deferred { .. } | E::Immediate { .. } | E::Exclusive { .. } => {} } }
fn f793() where quire::driver::Begin: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f794() where quire::driver::Begin: Send + Sync {}
use quire::driver::Savepoint as _;
async fn f801<'o>(a0: quire::driver::Savepoint<'o>) -> Result<(), quire::driver::DriverError> { <quire::driver::Savepoint<'o>>::commit(a0).await }
async fn f802<'o>(a0: quire::driver::Savepoint<'o>) -> Result<(), quire::driver::DriverError> { <quire::driver::Savepoint<'o>>::rollback(a0).await }
fn f803() where quire::driver::Savepoint<'static>: Drop {}
use quire::driver::Transaction as _;
fn f805() where quire::driver::Transaction: quire::cluster::Tx {}
fn f806<'s>(a0: &'s mut quire::driver::Transaction, a1: std::time::Duration) { <quire::driver::Transaction>::set_timeout(a0, a1) }
async fn f807<'s>(a0: &'s mut quire::driver::Transaction, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::ExecResult, quire::driver::DriverError> { <quire::driver::Transaction>::execute(a0, a1, a2).await }
async fn f808<'s>(a0: &'s mut quire::driver::Transaction, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::Rows, quire::driver::DriverError> { <quire::driver::Transaction>::query(a0, a1, a2).await }
async fn f809<'s, T: serde::de::DeserializeOwned>(a0: &'s mut quire::driver::Transaction, a1: &str, a2: Vec<quire::driver::Value>) -> Result<Vec<T>, quire::driver::DriverError> { <quire::driver::Transaction>::query_as::<T>(a0, a1, a2).await }
async fn f811<'s>(a0: &'s mut quire::driver::Transaction, a1: &str, a2: Vec<quire::driver::Value>) -> Result<quire::driver::RowStream<'s>, quire::driver::DriverError> { <quire::driver::Transaction>::query_stream(a0, a1, a2).await }
async fn f812<'s>(a0: &'s mut quire::driver::Transaction) -> Result<quire::driver::Savepoint<'s>, quire::driver::DriverError> { <quire::driver::Transaction>::savepoint(a0).await }
async fn f813(a0: quire::driver::Transaction) -> Result<(), quire::driver::DriverError> { <quire::driver::Transaction>::commit(a0).await }
async fn f814(a0: quire::driver::Transaction, a1: &[u8]) -> Result<(), quire::driver::DriverError> { <quire::driver::Transaction>::commit_with(a0, a1).await }
async fn f815(a0: quire::driver::Transaction) -> Result<(), quire::driver::DriverError> { <quire::driver::Transaction>::rollback(a0).await }
fn f816() where quire::driver::Transaction: Drop {}
fn f817() where quire::driver::Transaction: Send + Sync {}
use quire::driver::Row as _;
use quire::driver::Digest as _;
fn f823(it: quire::driver::Digest) { let _: &u64 = &it.member; }
fn f824(it: quire::driver::Digest) { let _: &u64 = &it.database; }
fn f825(it: quire::driver::Digest) { let _: &u64 = &it.version; }
fn f826(it: quire::driver::Digest) { let _: &u64 = &it.log_index; }
fn f827(it: quire::driver::Digest) { let _: &[u64 ; 2] = &it.digest; }
fn f828(it: quire::driver::Digest) { let _: &u64 = &it.pages; }
fn f829(it: quire::driver::Digest) { let _: &u64 = &it.state; }
fn f830(it: quire::driver::Digest) { let quire::driver::Digest { member: _, database: _, version: _, log_index: _, digest: _, pages: _, state: _ } = it; }
fn f831() where quire::driver::Digest: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f832() where quire::driver::Digest: Send + Sync {}
use quire::driver::Status as _;
fn f834(it: quire::driver::Status) { let _: &u64 = &it.node; }
fn f835(it: quire::driver::Status) { let _: &u64 = &it.term; }
fn f836(it: quire::driver::Status) { let _: &u64 = &it.leader; }
fn f837(it: quire::driver::Status) { let _: &u64 = &it.heard_ms; }
fn f838(it: quire::driver::Status) { let _: &Vec<quire::wire::StatusMember> = &it.members; }
fn f839(it: quire::driver::Status) { let _: &quire::driver::Text = &it.why; }
fn f841() where quire::driver::Status: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f842() where quire::driver::Status: Send + Sync {}
use quire::driver::NodeInfo as _;
fn f844(it: quire::driver::NodeInfo) { let _: &u64 = &it.id; }
fn f845(it: quire::driver::NodeInfo) { let _: &quire::driver::Text = &it.address; }
fn f846(it: quire::driver::NodeInfo) { let _: &Option<u64> = &it.role; }
fn f847(it: quire::driver::NodeInfo) { let quire::driver::NodeInfo { id: _, address: _, role: _ } = it; }
fn f848() where quire::driver::NodeInfo: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f849() where quire::driver::NodeInfo: Send + Sync {}
use quire::driver::ReadLevel as _;
fn f851() { let _: quire::driver::ReadLevel = quire::driver::ReadLevel::Linearizable {  }; }
fn f852() { let _: quire::driver::ReadLevel = quire::driver::ReadLevel::Lease {  }; }
fn f853() { let _: quire::driver::ReadLevel = quire::driver::ReadLevel::Local {  }; }
fn f854(it: quire::driver::ReadLevel) { use quire::driver::ReadLevel as E; match it { E::Linearizable { .. } | E::Lease { .. } | E::Local { .. } => {} } }
fn f855(a0: quire::driver::ReadLevel) -> u64 { <quire::driver::ReadLevel>::code(a0) }
fn f856(a0: u64) -> Option<quire::driver::ReadLevel> { <quire::driver::ReadLevel>::from_code(a0) }
fn f857() where quire::driver::ReadLevel: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f858() where quire::driver::ReadLevel: Send + Sync {}
use quire::driver::SchemaNode as _;
fn f860(it: quire::driver::SchemaNode) { let _: &u64 = &it.id; }
fn f861(it: quire::driver::SchemaNode) { let _: &quire::driver::Text = &it.name; }
fn f862(it: quire::driver::SchemaNode) { let _: &quire::driver::Text = &it.address; }
fn f863(it: quire::driver::SchemaNode) { let _: &u64 = &it.schema; }
fn f864(it: quire::driver::SchemaNode) { let _: &u64 = &it.api_extensions; }
fn f865(it: quire::driver::SchemaNode) { let _: &quire::driver::Text = &it.status; }
fn f866(it: quire::driver::SchemaNode) { let _: &quire::driver::Text = &it.message; }
fn f867(it: quire::driver::SchemaNode) { let quire::driver::SchemaNode { id: _, name: _, address: _, schema: _, api_extensions: _, status: _, message: _ } = it; }
fn f868() where quire::driver::SchemaNode: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f869() where quire::driver::SchemaNode: Send + Sync {}
use quire::driver::SchemaStatus as _;
fn f871(it: quire::driver::SchemaStatus) { let _: &u64 = &it.node; }
fn f872(it: quire::driver::SchemaStatus) { let _: &quire::driver::Text = &it.database; }
fn f873(it: quire::driver::SchemaStatus) { let _: &u64 = &it.schema; }
fn f874(it: quire::driver::SchemaStatus) { let _: &u64 = &it.api_extensions; }
fn f875(it: quire::driver::SchemaStatus) { let _: &quire::driver::Text = &it.gate; }
fn f876(it: quire::driver::SchemaStatus) { let _: &u64 = &it.open; }
fn f877(it: quire::driver::SchemaStatus) { let _: &Vec<quire::driver::SchemaNode> = &it.nodes; }
fn f878(it: quire::driver::SchemaStatus) { let _: &quire::driver::Text = &it.trouble; }
fn f879(it: quire::driver::SchemaStatus) { let quire::driver::SchemaStatus { node: _, database: _, schema: _, api_extensions: _, gate: _, open: _, nodes: _, trouble: _ } = it; }
fn f880() where quire::driver::SchemaStatus: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f881() where quire::driver::SchemaStatus: Send + Sync {}
use quire::driver::Text as _;
fn f883<'s>(a0: &'s quire::driver::Text) -> &'s [u8] { <quire::driver::Text>::as_bytes(a0) }
fn f884<'s>(a0: &'s quire::driver::Text) -> Option<&'s str> { <quire::driver::Text>::as_str(a0) }
fn f885<'s>(a0: &'s quire::driver::Text) -> std::borrow::Cow<'s, str> { <quire::driver::Text>::to_string_lossy(a0) }
fn f886(a0: quire::driver::Text) -> Vec<u8> { <quire::driver::Text>::into_bytes(a0) }
fn f887<'s>(a0: &'s quire::driver::Text) -> bool { <quire::driver::Text>::has_nul(a0) }
fn f888() where quire::driver::Text: std::fmt::Debug {}
fn f889() where quire::driver::Text: std::fmt::Display {}
fn f890() where quire::driver::Text: From<&'static str> {}
fn f891() where quire::driver::Text: From<String> {}
fn f892() where quire::driver::Text: From<Vec<u8>> {}
fn f893() where quire::driver::Text: From<&'static [u8]> {}
fn f894() where quire::driver::Text: Clone + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f895() where quire::driver::Text: Send + Sync {}
use quire::driver::Value as _;
fn f897(a0: i64) { let _: quire::driver::Value = quire::driver::Value::Integer { 0: a0 }; }
fn f898(a0: f64) { let _: quire::driver::Value = quire::driver::Value::Float { 0: a0 }; }
fn f899(a0: quire::driver::Text) { let _: quire::driver::Value = quire::driver::Value::Text { 0: a0 }; }
fn f901() { let _: quire::driver::Value = quire::driver::Value::Null {  }; }
fn f902(a0: i64) { let _: quire::driver::Value = quire::driver::Value::UnixTime { 0: a0 }; }
fn f903(a0: quire::driver::Text) { let _: quire::driver::Value = quire::driver::Value::Iso8601 { 0: a0 }; }
fn f904(a0: bool) { let _: quire::driver::Value = quire::driver::Value::Boolean { 0: a0 }; }
fn f906() where quire::driver::Value: From<f64> {}
fn f907() where quire::driver::Value: From<f32> {}
fn f908() where quire::driver::Value: From<bool> {}
fn f909() where quire::driver::Value: From<&'static str> {}
fn f910() where quire::driver::Value: From<String> {}
fn f911() where quire::driver::Value: From<&'static String> {}
fn f912() where quire::driver::Value: From<Vec<u8>> {}
fn f913() where quire::driver::Value: From<&'static [u8]> {}
fn f914<'s>(a0: &'s quire::driver::Value) -> quire::wire::ValueRef<'s> { <quire::driver::Value>::as_ref(a0) }
fn f915() where quire::driver::Value: Clone + std::fmt::Debug + PartialEq {}
fn f916() where quire::driver::Value: Send + Sync {}
use quire::log::LogId as _;
fn f919(it: quire::log::LogId) { let _: &u64 = &it.term; }
fn f920(it: quire::log::LogId) { let _: &u64 = &it.index; }
fn f921(it: quire::log::LogId) { let quire::log::LogId { term: _, index: _ } = it; }
fn f922() where quire::log::LogId: Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f923() where quire::log::LogId: Send + Sync {}
use quire::log::EntryKind as _;
fn f925() { let _: quire::log::EntryKind = quire::log::EntryKind::Blank {  }; }
fn f926() { let _: quire::log::EntryKind = quire::log::EntryKind::Command {  }; }
fn f927() { let _: quire::log::EntryKind = quire::log::EntryKind::Membership {  }; }
fn f928(it: quire::log::EntryKind) { use quire::log::EntryKind as E; match it { E::Blank { .. } | E::Command { .. } | E::Membership { .. } => {} } }
fn f929() where quire::log::EntryKind: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f930() where quire::log::EntryKind: Send + Sync {}
use quire::log::Entry as _;
fn f932(it: quire::log::Entry) { let _: &quire::log::LogId = &it.id; }
fn f933(it: quire::log::Entry) { let _: &quire::log::EntryKind = &it.kind; }
fn f934(it: quire::log::Entry) { let _: &bytes::Bytes = &it.payload; }
fn f935(it: quire::log::Entry) { let quire::log::Entry { id: _, kind: _, payload: _ } = it; }
fn f936() where quire::log::Entry: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f937() where quire::log::Entry: Send + Sync {}
use quire::log::Vote as _;
fn f939(it: quire::log::Vote) { let _: &u64 = &it.term; }
fn f940(it: quire::log::Vote) { let _: &u64 = &it.node; }
fn f941(it: quire::log::Vote) { let _: &bool = &it.committed; }
fn f942(it: quire::log::Vote) { let quire::log::Vote { term: _, node: _, committed: _ } = it; }
fn f943() where quire::log::Vote: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f944() where quire::log::Vote: Send + Sync {}
use quire::log::Done as _;
fn f946(it: quire::log::Done) { let _: Box<dyn FnOnce (std::io::Result<()>) + Send> = it; }
use quire::log::LogState as _;
fn f948(it: quire::log::LogState) { let _: &Option<quire::log::LogId> = &it.purged; }
fn f949(it: quire::log::LogState) { let _: &Option<quire::log::LogId> = &it.last; }
fn f950(it: quire::log::LogState) { let _: &Option<quire::log::Vote> = &it.vote; }
fn f951(it: quire::log::LogState) { let _: &Option<quire::log::LogId> = &it.committed; }
fn f952(it: quire::log::LogState) { let quire::log::LogState { purged: _, last: _, vote: _, committed: _ } = it; }
fn f953<'s>(a0: &'s quire::log::LogState) -> Option<u64> { <quire::log::LogState>::next_index(a0) }
fn f954() where quire::log::LogState: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f955() where quire::log::LogState: Send + Sync {}
use quire::log::LogError as _;
fn f957(a0: u64, a1: u64, a2: u64, a3: u64) { let _: quire::log::LogError = quire::log::LogError::Damaged { first_index: a0, last_index: a1, segment: a2, offset: a3 }; }
fn f958(a0: u64, a1: u32) { let _: quire::log::LogError = quire::log::LogError::Format { segment: a0, found: a1 }; }
fn f959(a0: std::io::Error) { let _: quire::log::LogError = quire::log::LogError::Io { 0: a0 }; }
fn f961<'s>(a0: &'s quire::log::LogError) -> quire::base::Fate { <quire::log::LogError>::fate(a0) }
fn f962() where quire::log::LogError: std::fmt::Debug + std::error::Error {}
fn f963() where quire::log::LogError: Send + Sync {}
use quire::log::Look as _;
fn f966<'s>(a0: &'s quire::log::Look) -> quire::log::LogState { <quire::log::Look>::state(a0) }
fn f967<'s>(a0: &'s quire::log::Look) -> Option<(u64, u64)> { <quire::log::Look>::indices(a0) }
fn f968<'s>(a0: &'s quire::log::Look, a1: u64) -> std::io::Result<Option<quire::log::Entry>> { <quire::log::Look>::entry(a0, a1) }
fn f969() where quire::log::Look: Send + Sync {}
use quire::log::newer_format as _;
fn f971(a0: &dyn quire::disk::Disk) -> std::io::Result<Option<String>> { quire::log::newer_format(a0) }
use quire::log::Log as _;
fn f973(a0: std::sync::Arc<dyn quire::disk::Disk>, a1: quire::base::Executor, a2: quire::log::LogOptions) -> Result<quire::log::Log, quire::log::LogError> { <quire::log::Log>::open(a0, a1, a2) }
fn f974<'s>(a0: &'s quire::log::Log) -> quire::log::LogState { <quire::log::Log>::state(a0) }
fn f975<'s>(a0: &'s quire::log::Log) -> Option<std::io::Error> { <quire::log::Log>::ended(a0) }
fn f976<'s>(a0: &'s quire::log::Log, a1: Vec<quire::log::Entry>, a2: quire::log::Done) { <quire::log::Log>::append(a0, a1, a2) }
fn f977<'s>(a0: &'s quire::log::Log, a1: quire::log::Vote, a2: quire::log::Done) { <quire::log::Log>::save_vote(a0, a1, a2) }
fn f978<'s>(a0: &'s quire::log::Log, a1: Option<quire::log::LogId>, a2: quire::log::Done) { <quire::log::Log>::truncate_after(a0, a1, a2) }
fn f979<'s>(a0: &'s quire::log::Log, a1: quire::log::LogId, a2: quire::log::Done) { <quire::log::Log>::purge(a0, a1, a2) }
fn f980<'s>(a0: &'s quire::log::Log, a1: Option<quire::log::LogId>) { <quire::log::Log>::save_committed(a0, a1) }
fn f981<'s>(a0: &'s quire::log::Log, a1: u64, a2: u64, a3: usize) -> std::io::Result<Vec<quire::log::Entry>> { <quire::log::Log>::read(a0, a1, a2, a3) }
fn f982<'s>(a0: &'s quire::log::Log, a1: u64, a2: u64, a3: usize) -> Option<Vec<quire::log::Entry>> { <quire::log::Log>::read_cached(a0, a1, a2, a3) }
fn f983<'s>(a0: &'s quire::log::Log, a1: Option<u64>) { <quire::log::Log>::set_purge_limit(a0, a1) }
fn f984<'s>(a0: &'s quire::log::Log, a1: u64) -> u64 { <quire::log::Log>::bytes_since(a0, a1) }
fn f985<'s>(a0: &'s quire::log::Log) -> &'s quire::log::LogMetrics { <quire::log::Log>::metrics(a0) }
fn f986<'s>(a0: &'s quire::log::Log) { <quire::log::Log>::stop(a0) }
fn f987() where quire::log::Log: Clone {}
fn f988() where quire::log::Log: Send + Sync {}
use quire::log::LogMetrics as _;
fn f990(it: quire::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.groups; }
fn f991(it: quire::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.records; }
fn f992(it: quire::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.bytes; }
fn f993(it: quire::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.group_records_max; }
fn f994(it: quire::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.spare_failures; }
fn f997() where quire::log::LogMetrics: Send + Sync {}
use quire::log::LogOptions as _;
fn f999(it: quire::log::LogOptions) { let _: &u64 = &it.segment_bytes; }
fn f1000(it: quire::log::LogOptions) { let _: &usize = &it.cache_bytes_max; }
fn f1002() where quire::log::LogOptions: Default {}
fn f1003() where quire::log::LogOptions: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1004() where quire::log::LogOptions: Send + Sync {}
use quire::member::session as _;
use quire::member::MemberOptions as _;
fn f1015(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.busy_timeout; }
fn f1017(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.idle_writer_max; }
fn f1018(it: quire::member::MemberOptions) { let _: &Option<std::time::Duration> = &it.statement_max; }
fn f1019(it: quire::member::MemberOptions) { let _: &usize = &it.run_ahead_transactions_max; }
fn f1020(it: quire::member::MemberOptions) { let _: &usize = &it.run_ahead_bytes_max; }
fn f1021(it: quire::member::MemberOptions) { let _: &u64 = &it.transaction_bytes_max; }
fn f1022(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.lease; }
fn f1023(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.commit_timeout; }
fn f1024(it: quire::member::MemberOptions) { let _: &quire::member::RoleOptions = &it.roles; }
fn f1025(it: quire::member::MemberOptions) { let _: &u64 = &it.failure_domain; }
fn f1026(it: quire::member::MemberOptions) { let _: &u64 = &it.weight; }
fn f1028() where quire::member::MemberOptions: Clone + std::fmt::Debug {}
fn f1029() where quire::member::MemberOptions: Send + Sync {}
use quire::member::Failure as _;
fn f1031(a0: quire::sqlite::SqlError) { let _: quire::member::Failure = quire::member::Failure::Sql { 0: a0 }; }
fn f1032() { let _: quire::member::Failure = quire::member::Failure::NotLeader {  }; }
fn f1033() { let _: quire::member::Failure = quire::member::Failure::LeadershipLost {  }; }
fn f1034() { let _: quire::member::Failure = quire::member::Failure::Busy {  }; }
fn f1035() { let _: quire::member::Failure = quire::member::Failure::BindParameters {  }; }
fn f1037() { let _: quire::member::Failure = quire::member::Failure::NonemptyTail {  }; }
fn f1038() { let _: quire::member::Failure = quire::member::Failure::EmptyStatement {  }; }
fn f1039() { let _: quire::member::Failure = quire::member::Failure::Interrupted {  }; }
fn f1040(a0: &'static str) { let _: quire::member::Failure = quire::member::Failure::Once { 0: a0 }; }
fn f1041(a0: i64, a1: u64, a2: Vec<u8>) { let _: quire::member::Failure = quire::member::Failure::AlreadyExecuted { last_insert_rowid: a0, changes: a1, outcome: a2 }; }
fn f1042(a0: String) { let _: quire::member::Failure = quire::member::Failure::Damaged { 0: a0 }; }
fn f1043(a0: String) { let _: quire::member::Failure = quire::member::Failure::Stopped { 0: a0 }; }
fn f1045<'s>(a0: &'s quire::member::Failure) -> quire::base::Fate { <quire::member::Failure>::fate(a0) }
fn f1046() where quire::member::Failure: From<quire::sqlite::SqlError> {}
fn f1047() where quire::member::Failure: From<quire::pages::PagesError> {}
fn f1048() where quire::member::Failure: std::fmt::Debug + std::error::Error {}
fn f1049() where quire::member::Failure: Send + Sync {}
use quire::member::Member as _;
fn f1051<'s>(a0: &'s quire::member::Member, a1: quire::base::NodeId) { <quire::member::Member>::heard_leader(a0, a1) }
fn f1053<'s>(a0: &'s quire::member::Member, a1: &str) { <quire::member::Member>::shut(a0, a1) }
fn f1057<'s>(a0: &'s quire::member::Member, a1: quire::base::NodeId) { <quire::member::Member>::note_joined(a0, a1) }
fn f1059<'s>(a0: &'s quire::member::Member, a1: u64) { <quire::member::Member>::set_weight(a0, a1) }
fn f1060<'s>(a0: &'s quire::member::Member) -> bool { <quire::member::Member>::is_removed(a0) }
fn f1061<'s>(a0: &'s quire::member::Member, a1: bool) { <quire::member::Member>::note_removed(a0, a1) }
fn f1062<'s>(a0: &'s quire::member::Member) -> Result<(), quire::member::Failure> { <quire::member::Member>::check_belongs(a0) }
async fn f1063<'s>(a0: &'s quire::member::Member, a1: quire::base::NodeId, a2: &str) -> Result<(), quire::raft::ChangeFailure> { <quire::member::Member>::add_member(a0, a1, a2).await }
async fn f1064<'s>(a0: &'s std::sync::Arc<quire::member::Member>, a1: quire::base::NodeId, a2: quire::base::Role) -> Result<(), quire::raft::ChangeFailure> { <quire::member::Member>::assign_role(a0, a1, a2).await }
async fn f1065<'s>(a0: &'s std::sync::Arc<quire::member::Member>, a1: quire::base::NodeId) -> Result<(), quire::raft::ChangeFailure> { <quire::member::Member>::remove_member(a0, a1).await }
async fn f1066<'s>(a0: &'s std::sync::Arc<quire::member::Member>, a1: quire::base::NodeId) -> Result<(), quire::raft::ChangeFailure> { <quire::member::Member>::transfer_to(a0, a1).await }
async fn f1072<'s>(a0: &'s quire::member::Member, a1: &str) -> Result<(), quire::raft::ChangeFailure> { <quire::member::Member>::move_self(a0, a1).await }
async fn f1074<'s>(a0: &'s quire::member::Member) -> Result<u64, quire::member::Failure> { <quire::member::Member>::confirm_by_quorum(a0).await }
async fn f1075<'s>(a0: &'s quire::member::Member) -> Result<(), quire::member::Failure> { <quire::member::Member>::confirm_by_leader(a0).await }
async fn f1076<'s>(a0: &'s quire::member::Member, a1: Option<std::time::Duration>) -> Result<(), quire::member::Failure> { <quire::member::Member>::confirm_local(a0, a1).await }
fn f1077<'s>(a0: &'s quire::member::Member) -> bool { <quire::member::Member>::lease_holds(a0) }
fn f1078<'s>(a0: &'s quire::member::Member) -> bool { <quire::member::Member>::may_lead(a0) }
async fn f1081<'s>(a0: &'s std::sync::Arc<quire::member::Member>, a1: quire::base::NodeId, a2: std::time::Duration) -> bool { <quire::member::Member>::hand_over(a0, a1, a2).await }
fn f1082(a0: quire::member::MemberParts) -> std::sync::Arc<quire::member::Member> { <quire::member::Member>::start(a0) }
fn f1083<'s>(a0: &'s quire::member::Member) -> quire::base::NodeId { <quire::member::Member>::id(a0) }
fn f1084<'s>(a0: &'s quire::member::Member) -> &'s quire::base::Env { <quire::member::Member>::env(a0) }
fn f1085<'s>(a0: &'s quire::member::Member) -> &'s quire::member::MemberOptions { <quire::member::Member>::options(a0) }
fn f1086<'s>(a0: &'s quire::member::Member) -> &'s quire::raft::Core { <quire::member::Member>::core(a0) }
fn f1087<'s>(a0: &'s quire::member::Member) -> &'s std::sync::Arc<quire::pages::Catalog> { <quire::member::Member>::catalog(a0) }
fn f1088<'s>(a0: &'s quire::member::Member) -> quire::member::Leadership { <quire::member::Member>::leadership(a0) }
fn f1089<'s>(a0: &'s quire::member::Member) -> tokio::sync::watch::Receiver<quire::member::Leadership> { <quire::member::Member>::watch_leadership(a0) }
async fn f1090<'s>(a0: &'s quire::member::Member) -> String { <quire::member::Member>::wait_fatal(a0).await }
fn f1091<'s>(a0: &'s quire::member::Member) -> Result<u64, quire::member::Failure> { <quire::member::Member>::leading_term(a0) }
async fn f1094<'s>(a0: &'s quire::member::Member) { <quire::member::Member>::stop(a0).await }
async fn f1095<'s>(a0: &'s quire::member::Member) { <quire::member::Member>::pause_writes(a0).await }
async fn f1096<'s>(a0: &'s quire::member::Member) -> Result<Option<u64>, quire::member::Failure> { <quire::member::Member>::checkpoint(a0).await }
fn f1097() where quire::member::Member: Send + Sync {}
use quire::member::MemberParts as _;
fn f1099(it: quire::member::MemberParts) { let _: &quire::base::NodeId = &it.id; }
fn f1100(it: quire::member::MemberParts) { let _: &quire::base::Env = &it.env; }
fn f1101(it: quire::member::MemberParts) { let _: &quire::raft::Core = &it.core; }
fn f1102(it: quire::member::MemberParts) { let _: &quire::log::Log = &it.log; }
fn f1104(it: quire::member::MemberParts) { let _: &std::sync::Arc<quire::pages::Catalog> = &it.catalog; }
fn f1105(it: quire::member::MemberParts) { let _: &std::sync::Arc<quire::sqlite::TempSpace> = &it.space; }
fn f1106(it: quire::member::MemberParts) { let _: &quire::member::MemberOptions = &it.options; }
fn f1107(it: quire::member::MemberParts) { let _: &std::sync::Arc<tokio::sync::Notify> = &it.disturbed; }
fn f1110() where quire::member::MemberParts: Send + Sync {}
use quire::member::RoleOptions as _;
fn f1112(it: quire::member::RoleOptions) { let _: &bool = &it.automatic; }
fn f1114(it: quire::member::RoleOptions) { let _: &std::time::Duration = &it.offline_after; }
fn f1115(it: quire::member::RoleOptions) { let quire::member::RoleOptions { automatic: _, targets: _, offline_after: _ } = it; }
fn f1116() where quire::member::RoleOptions: Clone + std::fmt::Debug {}
fn f1117() where quire::member::RoleOptions: Send + Sync {}
use quire::member::Leadership as _;
fn f1119(it: quire::member::Leadership) { let _: &Option<(quire::base::NodeId, String)> = &it.leader; }
fn f1120(it: quire::member::Leadership) { let _: &Option<u64> = &it.open_term; }
fn f1121(it: quire::member::Leadership) { let _: &Vec<quire::base::MemberInfo> = &it.members; }
fn f1122(it: quire::member::Leadership) { let quire::member::Leadership { leader: _, open_term: _, members: _ } = it; }
fn f1123() where quire::member::Leadership: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1124() where quire::member::Leadership: Send + Sync {}
use quire::member::Session as _;
fn f1134<'s>(a0: &'s mut quire::member::Session, a1: &[u8]) -> Result<(), quire::member::Failure> { <quire::member::Session>::set_outcome(a0, a1) }
fn f1137<'s>(a0: &'s quire::member::Session) -> bool { <quire::member::Session>::in_transaction(a0) }
async fn f1140<'s>(a0: &'s mut quire::member::Session, a1: &str, a2: Vec<quire::sqlite::Value>, a3: &quire::sqlite::Cancel) -> Result<quire::sqlite::Ran, quire::member::Failure> { <quire::member::Session>::exec(a0, a1, a2, a3).await }
async fn f1142<'s>(a0: &'s mut quire::member::Session, a1: &str) -> Result<(quire::sqlite::connection::Described, usize), quire::member::Failure> { <quire::member::Session>::describe(a0, a1).await }
use quire::node::config as _;
use quire::node::offline as _;
use quire::node::NodeError as _;
fn f1148(a0: String) { let _: quire::node::NodeError = quire::node::NodeError::Configuration { 0: a0 }; }
fn f1149(a0: String) { let _: quire::node::NodeError = quire::node::NodeError::Failed { 0: a0 }; }
fn f1150(it: quire::node::NodeError) { use quire::node::NodeError as E; match it { E::Configuration { .. } | E::Failed { .. } => {} } }
fn f1151<'s>(a0: &'s quire::node::NodeError) -> bool { <quire::node::NodeError>::is_configuration(a0) }
fn f1152() where quire::node::NodeError: std::fmt::Debug + std::error::Error {}
fn f1153() where quire::node::NodeError: Send + Sync {}
use quire::node::Surroundings as _;
fn f1155(it: quire::node::Surroundings) { let _: &quire::server::Listener = &it.listener; }
fn f1157(it: quire::node::Surroundings) { let _: &std::sync::Arc<dyn quire::disk::Disk> = &it.disk; }
fn f1158(it: quire::node::Surroundings) { let _: &quire::base::Env = &it.env; }
fn f1159(it: quire::node::Surroundings) { let quire::node::Surroundings { listener: _, dialer: _, disk: _, env: _ } = it; }
fn f1160() where quire::node::Surroundings: Send + Sync {}
use quire::node::Node as _;
async fn f1162(a0: quire::node::Config) -> Result<quire::node::Node, quire::node::NodeError> { <quire::node::Node>::start(a0).await }
async fn f1163(a0: quire::node::Config, a1: quire::node::Surroundings) -> Result<quire::node::Node, quire::node::NodeError> { <quire::node::Node>::start_on(a0, a1).await }
fn f1164<'s>(a0: &'s quire::node::Node) -> &'s std::sync::Arc<quire::member::Member> { <quire::node::Node>::member(a0) }
fn f1165<'s>(a0: &'s quire::node::Node, a1: Option<u64>) { <quire::node::Node>::set_disk_budget(a0, a1) }
async fn f1166(a0: quire::node::Node) { <quire::node::Node>::stop(a0).await }
async fn f1167(a0: quire::node::Node) { <quire::node::Node>::stop_with_cluster(a0).await }
fn f1168<'s>(a0: &'s quire::node::Node) -> Option<tokio::sync::watch::Receiver<quire::cluster::Gate>> { <quire::node::Node>::gate(a0) }
async fn f1169<'s>(a0: &'s quire::node::Node) -> String { <quire::node::Node>::wait_gate_failed(a0).await }
async fn f1170<'s>(a0: &'s quire::node::Node) -> String { <quire::node::Node>::wait_fatal(a0).await }
fn f1171() where quire::node::Node: Send + Sync {}
use quire::node::Config as _;
fn f1173(it: quire::node::Config) { let _: &std::path::PathBuf = &it.data_dir; }
fn f1174(it: quire::node::Config) { let _: &Option<quire::base::NodeId> = &it.id; }
fn f1175(it: quire::node::Config) { let _: &String = &it.address; }
fn f1176(it: quire::node::Config) { let _: &Option<String> = &it.listen; }
fn f1177(it: quire::node::Config) { let _: &Vec<String> = &it.join; }
fn f1178(it: quire::node::Config) { let _: &bool = &it.bootstrap; }
fn f1179(it: quire::node::Config) { let _: &bool = &it.wait; }
fn f1180(it: quire::node::Config) { let _: &bool = &it.insecure; }
fn f1181(it: quire::node::Config) { let _: &quire::node::config::Member = &it.member; }
fn f1182(it: quire::node::Config) { let _: &quire::node::config::Roles = &it.roles; }
fn f1183(it: quire::node::Config) { let _: &quire::node::config::Schema = &it.schema; }
fn f1184(it: quire::node::Config) { let _: &quire::node::config::Timeouts = &it.timeouts; }
fn f1185(it: quire::node::Config) { let _: &quire::node::config::Limits = &it.limits; }
fn f1186(it: quire::node::Config) { let _: &quire::node::config::Log = &it.log; }
fn f1188<'s>(a0: &'s quire::node::Config) -> Result<(), quire::node::ConfigError> { <quire::node::Config>::validate(a0) }
fn f1189(a0: Option<&std::path::Path>, a1: impl IntoIterator<Item = (String, String)>, a2: &[quire::node::config::Override]) -> Result<quire::node::Config, quire::node::ConfigError> { <quire::node::Config>::load(a0, a1, a2) }
fn f1190(a0: &std::path::Path) -> Result<quire::node::Config, quire::node::ConfigError> { <quire::node::Config>::from_file(a0) }
fn f1191<'s>(a0: &'s quire::node::Config) -> String { <quire::node::Config>::to_toml(a0) }
fn f1192<'s>(a0: &'s quire::node::Config) -> &'s str { <quire::node::Config>::listens_at(a0) }
fn f1193<'s>(a0: &'s quire::node::Config) -> Vec<String> { <quire::node::Config>::known_addresses(a0) }
fn f1194() where quire::node::Config: Default {}
fn f1195() where quire::node::Config: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f1196() where quire::node::Config: Send + Sync {}
use quire::node::ConfigError as _;
fn f1198<'s>(a0: &'s quire::node::ConfigError) -> quire::base::Fate { <quire::node::ConfigError>::fate(a0) }
fn f1199() where quire::node::ConfigError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1200() where quire::node::ConfigError: Send + Sync {}
use quire::node::EXTENSIONS as _;
fn f1202() { let _: &&str = &quire::node::EXTENSIONS; }
use quire::node::MODULE as _;
fn f1204() { let _: &&str = &quire::node::MODULE; }
use quire::node::read_extensions as _;
fn f1206(a0: &std::path::Path) -> Result<quire::cluster::Extensions, quire::cluster::Error> { quire::node::read_extensions(a0) }
use quire::pages::catalog as _;
use quire::pages::delta as _;
use quire::pages::encoded as _;
use quire::pages::incoming as _;
use quire::pages::page as _;
use quire::pages::store as _;
use quire::pages::view as _;
use quire::pages::PagesError as _;
fn f1216(a0: std::io::Error) { let _: quire::pages::PagesError = quire::pages::PagesError::Io { 0: a0 }; }
fn f1217(a0: String, a1: String) { let _: quire::pages::PagesError = quire::pages::PagesError::Damaged { database: a0, what: a1 }; }
fn f1218(a0: String) { let _: quire::pages::PagesError = quire::pages::PagesError::Directory { 0: a0 }; }
fn f1219() { let _: quire::pages::PagesError = quire::pages::PagesError::SnapshotTooOld {  }; }
fn f1220() { let _: quire::pages::PagesError = quire::pages::PagesError::Rewound {  }; }
fn f1221() { let _: quire::pages::PagesError = quire::pages::PagesError::NotLeader {  }; }
fn f1222(a0: &'static str) { let _: quire::pages::PagesError = quire::pages::PagesError::Refused { 0: a0 }; }
fn f1224<'s>(a0: &'s quire::pages::PagesError) -> quire::base::Fate { <quire::pages::PagesError>::fate(a0) }
fn f1225() where quire::pages::PagesError: std::fmt::Debug + std::error::Error {}
fn f1226() where quire::pages::PagesError: Send + Sync {}
use quire::pages::Part as _;
fn f1228<'a>(it: quire::pages::Part<'a>) { let _: &quire::base::DatabaseId = &it.database; }
fn f1229<'a>(it: quire::pages::Part<'a>) { let _: &quire::base::DeltaId = &it.id; }
fn f1230<'a>(it: quire::pages::Part<'a>) { let _: &u32 = &it.number; }
fn f1231<'a>(it: quire::pages::Part<'a>) { let _: &bool = &it.last; }
fn f1232<'a>(it: quire::pages::Part<'a>) { let _: &&'a [u8] = &it.bytes; }
fn f1233<'a>(it: quire::pages::Part<'a>) { let quire::pages::Part { database: _, id: _, number: _, last: _, bytes: _ } = it; }
use quire::pages::Catalog as _;
fn f1235(a0: std::sync::Arc<dyn quire::disk::Disk>) -> Result<quire::pages::Catalog, quire::pages::PagesError> { <quire::pages::Catalog>::open(a0) }
fn f1238<'s>(a0: &'s quire::pages::Catalog) -> quire::pages::catalog::Applied { <quire::pages::Catalog>::recorded(a0) }
fn f1239<'s>(a0: &'s quire::pages::Catalog) -> parking_lot::MutexGuard<'s, quire::pages::catalog::Applied> { <quire::pages::Catalog>::applied(a0) }
fn f1240<'s>(a0: &'s quire::pages::Catalog, a1: quire::base::DatabaseId) -> Option<std::sync::Arc<quire::pages::Store>> { <quire::pages::Catalog>::by_id(a0, a1) }
fn f1241<'s>(a0: &'s quire::pages::Catalog, a1: &quire::base::DatabaseName) -> Option<std::sync::Arc<quire::pages::Store>> { <quire::pages::Catalog>::by_name(a0, a1) }
fn f1242<'s>(a0: &'s quire::pages::Catalog) -> Vec<std::sync::Arc<quire::pages::Store>> { <quire::pages::Catalog>::all(a0) }
fn f1244<'s>(a0: &'s quire::pages::Catalog) -> (u64, u64) { <quire::pages::Catalog>::overlay_held(a0) }
fn f1245<'s>(a0: &'s quire::pages::Catalog) -> &'s std::sync::Arc<quire::disk::Room> { <quire::pages::Catalog>::room(a0) }
fn f1247<'s>(a0: &'s quire::pages::Catalog, a1: u64) { <quire::pages::Catalog>::discard_stages_before(a0, a1) }
fn f1249<'s>(a0: &'s quire::pages::Catalog) -> Result<quire::pages::catalog::Applied, quire::pages::PagesError> { <quire::pages::Catalog>::checkpoint(a0) }
fn f1251<'s>(a0: &'s quire::pages::Catalog, a1: quire::pages::incoming::Ready, a2: impl FnOnce (quire::log::LogId) -> std::io::Result<()>) -> Result<Vec<std::sync::Arc<quire::pages::Store>>, quire::pages::PagesError> { <quire::pages::Catalog>::install(a0, a1, a2) }
fn f1252<'s>(a0: &'s quire::pages::Catalog) -> Option<quire::log::LogId> { <quire::pages::Catalog>::installed_at_start(a0) }
fn f1253<'s>(a0: &'s quire::pages::Catalog) -> std::io::Result<()> { <quire::pages::Catalog>::forget_install(a0) }
fn f1254<'s>(a0: &'s quire::pages::Catalog, a1: Option<quire::base::DatabaseId>) -> Result<quire::pages::view::View, quire::pages::PagesError> { <quire::pages::Catalog>::view(a0, a1) }
fn f1255() where quire::pages::Catalog: Send + Sync {}
use quire::pages::newer_format as _;
fn f1257(a0: &dyn quire::disk::Disk) -> std::io::Result<Option<String>> { quire::pages::newer_format(a0) }
use quire::pages::Freeze as _;
fn f1259(a0: &std::sync::Arc<quire::pages::Store>, a1: u32) -> quire::pages::Freeze { <quire::pages::Freeze>::new(a0, a1) }
fn f1260<'s>(a0: &'s quire::pages::Freeze) -> u32 { <quire::pages::Freeze>::page_count(a0) }
fn f1261<'s>(a0: &'s quire::pages::Freeze) -> u64 { <quire::pages::Freeze>::bytes(a0) }
fn f1263<'s>(a0: &'s mut quire::pages::Freeze, a1: quire::pages::PageNo, a2: &[u8]) -> std::io::Result<()> { <quire::pages::Freeze>::write(a0, a1, a2) }
fn f1264<'s>(a0: &'s mut quire::pages::Freeze, a1: u32) { <quire::pages::Freeze>::truncate(a0, a1) }
fn f1266() where quire::pages::Freeze: Send + Sync {}
use quire::pages::Frozen as _;
fn f1268<'s>(a0: &'s quire::pages::Frozen) -> quire::pages::Point { <quire::pages::Frozen>::point(a0) }
fn f1269() where quire::pages::Frozen: Send + Sync {}
use quire::pages::PageNo as _;
fn f1271(it: quire::pages::PageNo) { let _: u32 = it; }
use quire::pages::Point as _;
fn f1273(it: quire::pages::Point) { let _: &u64 = &it.version; }
fn f1274(it: quire::pages::Point) { let _: &u32 = &it.page_count; }
fn f1275(it: quire::pages::Point) { let _: &u128 = &it.digest; }
fn f1276(it: quire::pages::Point) { let _: &quire::base::DeltaId = &it.delta; }
fn f1277(it: quire::pages::Point) { let quire::pages::Point { version: _, page_count: _, digest: _, delta: _ } = it; }
fn f1278() where quire::pages::Point: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1279() where quire::pages::Point: Send + Sync {}
use quire::pages::Snapshot as _;
fn f1281<'s>(a0: &'s quire::pages::Snapshot) -> quire::pages::Point { <quire::pages::Snapshot>::point(a0) }
fn f1282<'s>(a0: &'s quire::pages::Snapshot) -> u64 { <quire::pages::Snapshot>::epoch(a0) }
fn f1283<'s>(a0: &'s quire::pages::Snapshot) -> &'s std::sync::Arc<quire::pages::Store> { <quire::pages::Snapshot>::store(a0) }
fn f1284<'s>(a0: &'s quire::pages::Snapshot, a1: quire::pages::PageNo, a2: usize, a3: &mut [u8]) -> Result<bool, quire::pages::PagesError> { <quire::pages::Snapshot>::read(a0, a1, a2, a3) }
fn f1285<'s>(a0: &'s quire::pages::Snapshot) -> bool { <quire::pages::Snapshot>::is_head(a0) }
fn f1286<'s>(a0: &'s quire::pages::Snapshot, a1: quire::pages::PageNo) -> Result<u128, quire::pages::PagesError> { <quire::pages::Snapshot>::hash(a0, a1) }
fn f1287<'s>(a0: &'s quire::pages::Snapshot) -> Result<(), quire::pages::PagesError> { <quire::pages::Snapshot>::check(a0) }
fn f1288() where quire::pages::Snapshot: Drop {}
fn f1289() where quire::pages::Snapshot: Send + Sync {}
use quire::pages::Store as _;
fn f1291<'s>(a0: &'s quire::pages::Store, a1: &quire::pages::delta::DeltaHeader, a2: &[u8], a3: quire::pages::store::Place) -> Result<quire::pages::store::ApplyOutcome, quire::pages::PagesError> { <quire::pages::Store>::apply(a0, a1, a2, a3) }
fn f1292<'s>(a0: &'s quire::pages::Store, a1: &quire::pages::delta::DeltaHeader, a2: &[u8], a3: quire::pages::store::Place) -> Result<quire::pages::store::ApplyOutcome, quire::pages::PagesError> { <quire::pages::Store>::catch_up(a0, a1, a2, a3) }
fn f1293<'s>(a0: &'s quire::pages::Store, a1: &quire::pages::Part<'_>, a2: quire::pages::store::Place, a3: &quire::pages::catalog::Applied) -> Result<quire::pages::store::ApplyOutcome, quire::pages::PagesError> { <quire::pages::Store>::apply_part(a0, a1, a2, a3) }
fn f1294<'s>(a0: &'s quire::pages::Store, a1: &quire::pages::Part<'_>, a2: quire::pages::store::Place, a3: &quire::pages::catalog::Applied) -> Result<quire::pages::store::ApplyOutcome, quire::pages::PagesError> { <quire::pages::Store>::catch_up_part(a0, a1, a2, a3) }
fn f1295<'s>(a0: &'s quire::pages::Store) -> Option<(quire::base::DeltaId, quire::pages::catalog::Applied)> { <quire::pages::Store>::stage(a0) }
fn f1296<'s>(a0: &'s quire::pages::Store, a1: u64) { <quire::pages::Store>::discard_stage_before(a0, a1) }
fn f1297<'s>(a0: &'s quire::pages::Store, a1: quire::base::DeltaId) { <quire::pages::Store>::discard_stage_of(a0, a1) }
fn f1298<'s>(a0: &'s quire::pages::Store, a1: &quire::pages::Snapshot, a2: &quire::pages::Freeze) -> Result<Option<quire::pages::Frozen>, quire::pages::PagesError> { <quire::pages::Store>::freeze(a0, a1, a2) }
fn f1299<'s>(a0: &'s std::sync::Arc<quire::pages::Store>) -> Result<quire::pages::Snapshot, quire::pages::PagesError> { <quire::pages::Store>::snapshot_applied(a0) }
fn f1300<'s>(a0: &'s std::sync::Arc<quire::pages::Store>) -> Result<quire::pages::Snapshot, quire::pages::PagesError> { <quire::pages::Store>::snapshot_head(a0) }
fn f1301<'s>(a0: &'s quire::pages::Store, a1: u64, a2: u64) -> bool { <quire::pages::Store>::stands(a0, a1, a2) }
fn f1304<'s>(a0: &'s quire::pages::Store) -> quire::base::DatabaseId { <quire::pages::Store>::id(a0) }
fn f1306<'s>(a0: &'s quire::pages::Store) -> usize { <quire::pages::Store>::page_size(a0) }
fn f1307<'s>(a0: &'s quire::pages::Store) -> quire::pages::Point { <quire::pages::Store>::applied(a0) }
fn f1308<'s>(a0: &'s quire::pages::Store) -> quire::pages::Point { <quire::pages::Store>::head(a0) }
fn f1309<'s>(a0: &'s quire::pages::Store) -> quire::pages::store::Place { <quire::pages::Store>::place(a0) }
fn f1310<'s>(a0: &'s quire::pages::Store) -> u64 { <quire::pages::Store>::epoch(a0) }
fn f1311<'s>(a0: &'s quire::pages::Store) -> (usize, usize) { <quire::pages::Store>::run_ahead(a0) }
fn f1312<'s>(a0: &'s quire::pages::Store) -> u64 { <quire::pages::Store>::overlay_bytes(a0) }
fn f1313<'s>(a0: &'s quire::pages::Store) -> (u64, u64) { <quire::pages::Store>::overlay_held(a0) }
fn f1314<'s>(a0: &'s quire::pages::Store) -> bool { <quire::pages::Store>::is_dirty(a0) }
fn f1315<'s>(a0: &'s quire::pages::Store) -> Option<String> { <quire::pages::Store>::damage(a0) }
fn f1316<'s>(a0: &'s quire::pages::Store, a1: String) -> quire::pages::PagesError { <quire::pages::Store>::set_damaged(a0, a1) }
fn f1317<'s>(a0: &'s quire::pages::Store) -> bool { <quire::pages::Store>::awaits_catching_up(a0) }
fn f1319<'s>(a0: &'s quire::pages::Store) -> bool { <quire::pages::Store>::is_retired(a0) }
fn f1320<'s>(a0: &'s quire::pages::Store, a1: u64) -> u64 { <quire::pages::Store>::open_slot(a0, a1) }
fn f1321<'s>(a0: &'s quire::pages::Store) { <quire::pages::Store>::close_slot(a0) }
fn f1322<'s>(a0: &'s quire::pages::Store) { <quire::pages::Store>::rewind(a0) }
fn f1323<'s>(a0: &'s quire::pages::Store, a1: &[quire::base::DeltaId]) { <quire::pages::Store>::rewind_not_appended(a0, a1) }
fn f1324<'s>(a0: &'s quire::pages::Store, a1: quire::base::DeltaId) -> bool { <quire::pages::Store>::is_pending(a0, a1) }
fn f1325<'s>(a0: &'s quire::pages::Store) -> Option<u64> { <quire::pages::Store>::open_term(a0) }
fn f1326<'s>(a0: &'s quire::pages::Store, a1: u64) -> bool { <quire::pages::Store>::open_new(a0, a1) }
fn f1327<'s>(a0: &'s std::sync::Arc<quire::pages::Store>, a1: quire::pages::Frozen) -> (quire::pages::Snapshot, quire::pages::store::Waiting) { <quire::pages::Store>::publish(a0, a1) }
fn f1328<'s>(a0: &'s quire::pages::Store) -> Option<quire::pages::store::Outgoing> { <quire::pages::Store>::take_outgoing(a0) }
fn f1329<'s>(a0: &'s quire::pages::Store) -> bool { <quire::pages::Store>::next_is_part(a0) }
fn f1330<'s>(a0: &'s quire::pages::Store, a1: u64, a2: u64) -> quire::pages::store::Waiting { <quire::pages::Store>::wait_applied(a0, a1, a2) }
fn f1331<'s>(a0: &'s quire::pages::Store) -> u64 { <quire::pages::Store>::progress(a0) }
fn f1332<'s>(a0: &'s std::sync::Arc<quire::pages::Store>) -> Result<quire::pages::Point, quire::pages::PagesError> { <quire::pages::Store>::verify(a0) }
fn f1333() where quire::pages::Store: Send + Sync {}
use quire::raft::command as _;
use quire::raft::connection as _;
use quire::raft::frames as _;
use quire::raft::machine as _;
use quire::raft::membership as _;
use quire::raft::messages as _;
use quire::raft::runtime as _;
use quire::raft::ChangeFailure as _;
fn f1357() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::NotLeader {  }; }
fn f1358() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::LeadershipLost {  }; }
fn f1359() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::InProgress {  }; }
fn f1360() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::RoleNotValid {  }; }
fn f1361() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::NotFound {  }; }
fn f1362() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::IdNotValid {  }; }
fn f1363() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::IdInUse {  }; }
fn f1364() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::AddressInUse {  }; }
fn f1365(a0: quire::base::NodeId) { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::LastVoter { 0: a0 }; }
fn f1366() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::TransferFailed {  }; }
fn f1367(a0: quire::base::NodeId, a1: &'static str) { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::NotCaughtUp { 0: a0, 1: a1 }; }
fn f1368(a0: String) { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::Refused { 0: a0 }; }
fn f1372<'s>(a0: &'s quire::raft::ChangeFailure) -> quire::base::Fate { <quire::raft::ChangeFailure>::fate(a0) }
fn f1373() where quire::raft::ChangeFailure: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1374() where quire::raft::ChangeFailure: Send + Sync {}
use quire::raft::Core as _;
async fn f1385<'s>(a0: &'s quire::raft::Core, a1: quire::base::NodeId, a2: &str) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::set_address(a0, a1, a2).await }
async fn f1386<'s>(a0: &'s quire::raft::Core) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::finish_change(a0).await }
fn f1387<'s>(a0: &'s quire::raft::Core) -> std::collections::BTreeMap<quire::base::NodeId, u64> { <quire::raft::Core>::lags(a0) }
fn f1388<'s>(a0: &'s quire::raft::Core) -> bool { <quire::raft::Core>::is_joint(a0) }
fn f1389(a0: quire::base::NodeId, a1: quire::raft::Raft) -> quire::raft::Core { <quire::raft::Core>::new(a0, a1) }
fn f1390<'s>(a0: &'s quire::raft::Core) -> &'s quire::raft::Raft { <quire::raft::Core>::raft(a0) }
async fn f1392<'s>(a0: &'s quire::raft::Core) -> Result<u64, quire::raft::WriteFailure> { <quire::raft::Core>::read_index(a0).await }
fn f1393<'s>(a0: &'s quire::raft::Core, a1: u64) -> Option<std::time::Duration> { <quire::raft::Core>::quorum_age(a0, a1) }
fn f1394<'s>(a0: &'s quire::raft::Core, a1: std::time::Duration) -> Vec<quire::base::NodeId> { <quire::raft::Core>::heard_lately(a0, a1) }
fn f1395<'s>(a0: &'s quire::raft::Core, a1: quire::base::NodeId) -> bool { <quire::raft::Core>::is_self(a0, a1) }
fn f1396<'s>(a0: &'s quire::raft::Core) -> std::collections::BTreeMap<quire::base::NodeId, Option<std::time::Duration>> { <quire::raft::Core>::silences(a0) }
async fn f1397<'s>(a0: &'s mut quire::raft::Core) -> bool { <quire::raft::Core>::changed(a0).await }
fn f1398<'s>(a0: &'s quire::raft::Core) -> quire::raft::CoreView { <quire::raft::Core>::view(a0) }
fn f1399<'s>(a0: &'s quire::raft::Core) -> Option<u64> { <quire::raft::Core>::applied_index(a0) }
fn f1400<'s>(a0: &'s quire::raft::Core) -> (Option<u64>, Option<quire::log::LogId>) { <quire::raft::Core>::progress(a0) }
async fn f1401<'s>(a0: &'s quire::raft::Core, a1: u64, a2: std::time::Duration) -> bool { <quire::raft::Core>::wait_applied(a0, a1, a2).await }
async fn f1402<'s>(a0: &'s quire::raft::Core) -> Option<bool> { <quire::raft::Core>::recovered(a0).await }
async fn f1404<'s>(a0: &'s quire::raft::Core) { <quire::raft::Core>::note_checkpoint(a0).await }
async fn f1405<'s>(a0: &'s quire::raft::Core, a1: u64) { <quire::raft::Core>::purge(a0, a1).await }
fn f1406<'s>(a0: &'s quire::raft::Core) -> Vec<quire::base::NodeId> { <quire::raft::Core>::successors(a0) }
fn f1407<'s>(a0: &'s quire::raft::Core, a1: bool) { <quire::raft::Core>::set_candidate(a0, a1) }
async fn f1408<'s>(a0: &'s quire::raft::Core, a1: std::sync::Arc<quire::pages::Store>) -> std::io::Result<()> { <quire::raft::Core>::readmit(a0, a1).await }
async fn f1409<'s>(a0: &'s quire::raft::Core, a1: quire::base::NodeId) { <quire::raft::Core>::transfer(a0, a1).await }
async fn f1410<'s>(a0: &'s quire::raft::Core) { <quire::raft::Core>::stop(a0).await }
fn f1411() where quire::raft::Core: Clone {}
fn f1412() where quire::raft::Core: Send + Sync {}
use quire::raft::CoreView as _;
fn f1414(it: quire::raft::CoreView) { let _: &u64 = &it.term; }
fn f1415(it: quire::raft::CoreView) { let _: &Option<(quire::base::NodeId, String)> = &it.leader; }
fn f1416(it: quire::raft::CoreView) { let _: &bool = &it.leads; }
fn f1417(it: quire::raft::CoreView) { let _: &Vec<quire::base::MemberInfo> = &it.members; }
fn f1418(it: quire::raft::CoreView) { let _: &Option<u64> = &it.applied; }
fn f1419(it: quire::raft::CoreView) { let _: &Option<String> = &it.fatal; }
fn f1420(it: quire::raft::CoreView) { let quire::raft::CoreView { term: _, leader: _, leads: _, members: _, applied: _, fatal: _ } = it; }
fn f1421() where quire::raft::CoreView: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1422() where quire::raft::CoreView: Send + Sync {}
use quire::raft::Raft as _;
use quire::raft::WriteFailure as _;
fn f1426() { let _: quire::raft::WriteFailure = quire::raft::WriteFailure::NotAppended {  }; }
fn f1427() { let _: quire::raft::WriteFailure = quire::raft::WriteFailure::Unknown {  }; }
fn f1428(it: quire::raft::WriteFailure) { use quire::raft::WriteFailure as E; match it { E::NotAppended { .. } | E::Unknown { .. } => {} } }
fn f1429() where quire::raft::WriteFailure: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1430() where quire::raft::WriteFailure: Send + Sync {}
use quire::raft::Command as _;
fn f1432(it: quire::raft::Command) { let _: &bytes::Bytes = &it.0; }
fn f1433(it: quire::raft::Command) { let quire::raft::Command { 0: _ } = it; }
fn f1434() where quire::raft::Command: std::fmt::Display {}
fn f1435() where quire::raft::Command: std::fmt::Debug {}
fn f1436() where quire::raft::Command: Clone + PartialEq + Eq {}
fn f1437() where quire::raft::Command: Send + Sync {}
use quire::raft::Outcome as _;
fn f1439() { let _: quire::raft::Outcome = quire::raft::Outcome::Applied {  }; }
fn f1440() { let _: quire::raft::Outcome = quire::raft::Outcome::Staged {  }; }
fn f1441() { let _: quire::raft::Outcome = quire::raft::Outcome::Refused {  }; }
fn f1442(a0: u64) { let _: quire::raft::Outcome = quire::raft::Outcome::Created { 0: a0 }; }
fn f1443(a0: u64) { let _: quire::raft::Outcome = quire::raft::Outcome::Exists { 0: a0 }; }
fn f1445() { let _: quire::raft::Outcome = quire::raft::Outcome::Missing {  }; }
fn f1447() where quire::raft::Outcome: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1448() where quire::raft::Outcome: Send + Sync {}
use quire::server::Listener as _;
fn f1452(a0: tokio::net::TcpListener) { let _: quire::server::Listener = quire::server::Listener::Tcp { 0: a0 }; }
fn f1453(a0: tokio::net::UnixListener) { let _: quire::server::Listener = quire::server::Listener::Unix { 0: a0 }; }
fn f1455(it: quire::server::Listener) { use quire::server::Listener as E; match it { E::Tcp { .. } | E::Unix { .. } | E::Streams { .. } => {} } }
async fn f1456(a0: &str) -> std::io::Result<quire::server::Listener> { <quire::server::Listener>::bind(a0).await }
fn f1457() where quire::server::Listener: Send + Sync {}
use quire::server::serve as _;
use quire::sqlite::connection as _;
use quire::sqlite::Columns as _;
fn f1474<'a>(a0: &'a [quire::sqlite::connection::Column<'a>]) -> quire::sqlite::Columns<'a> { <quire::sqlite::Columns<'a>>::listed(a0) }
fn f1475<'a>(a0: quire::sqlite::Columns<'a>) -> impl Iterator<Item = &'a str> { <quire::sqlite::Columns<'a>>::names(a0) }
fn f1476<'a, T>(a0: quire::sqlite::Columns<'a>, a1: impl FnMut (quire::sqlite::connection::Column<'_>) -> T) -> impl Iterator<Item = T> { <quire::sqlite::Columns<'a>>::each::<T>(a0, a1) }
use quire::sqlite::Connection as _;
fn f1478<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request, a2: &str, a3: &[quire::sqlite::Value], a4: quire::sqlite::Surplus, a5: &quire::sqlite::Cancel, a6: &mut dyn quire::sqlite::RowSink) -> Result<quire::sqlite::Ran, quire::sqlite::SqlError> { <quire::sqlite::Connection>::run_once(a0, a1, a2, a3, a4, a5, a6) }
fn f1480<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request) -> Result<Option<quire::sqlite::Stored>, quire::sqlite::SqlError> { <quire::sqlite::Connection>::find_request(a0, a1) }
fn f1481<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request, a2: &quire::sqlite::Stored) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::remember(a0, a1, a2) }
fn f1482<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request, a2: &quire::sqlite::Stored) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::remember_transaction(a0, a1, a2) }
fn f1483<'s>(a0: &'s quire::sqlite::Connection) { <quire::sqlite::Connection>::forget_transaction(a0) }
fn f1484(a0: std::sync::Arc<quire::pages::Store>, a1: &quire::sqlite::ConnectionOptions) -> Result<quire::sqlite::Connection, quire::sqlite::SqlError> { <quire::sqlite::Connection>::open(a0, a1) }
fn f1485<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::connection::Counters) { <quire::sqlite::Connection>::seed(a0, a1) }
fn f1487<'s>(a0: &'s quire::sqlite::Connection) -> bool { <quire::sqlite::Connection>::is_autocommit(a0) }
fn f1488<'s>(a0: &'s quire::sqlite::Connection) -> u64 { <quire::sqlite::Connection>::total_changes(a0) }
fn f1489<'s>(a0: &'s quire::sqlite::Connection) -> Option<quire::sqlite::Seen> { <quire::sqlite::Connection>::take_seen(a0) }
fn f1490<'s>(a0: &'s quire::sqlite::Connection) -> Vec<quire::sqlite::Published> { <quire::sqlite::Connection>::take_published(a0) }
fn f1493<'s>(a0: &'s quire::sqlite::Connection, a1: &str) -> Result<quire::sqlite::connection::Described, quire::sqlite::SqlError> { <quire::sqlite::Connection>::describe(a0, a1) }
fn f1494<'s>(a0: &'s quire::sqlite::Connection, a1: i64) { <quire::sqlite::Connection>::set_last_insert_rowid(a0, a1) }
fn f1495<'s>(a0: &'s quire::sqlite::Connection, a1: &str, a2: &[quire::sqlite::Value], a3: quire::sqlite::Surplus, a4: &quire::sqlite::Cancel, a5: &mut dyn quire::sqlite::RowSink) -> Result<quire::sqlite::Ran, quire::sqlite::SqlError> { <quire::sqlite::Connection>::run(a0, a1, a2, a3, a4, a5) }
fn f1497<'s>(a0: &'s quire::sqlite::Connection) { <quire::sqlite::Connection>::roll_back(a0) }
use quire::sqlite::ConnectionOptions as _;
fn f1500(it: quire::sqlite::ConnectionOptions) { let _: &quire::sqlite::View = &it.view; }
fn f1501(it: quire::sqlite::ConnectionOptions) { let _: &bool = &it.shared; }
fn f1502(it: quire::sqlite::ConnectionOptions) { let _: &u64 = &it.transaction_bytes_max; }
fn f1503(it: quire::sqlite::ConnectionOptions) { let _: &u32 = &it.cache_kib; }
fn f1504(it: quire::sqlite::ConnectionOptions) { let _: &std::sync::Arc<quire::sqlite::TempSpace> = &it.space; }
fn f1505(it: quire::sqlite::ConnectionOptions) { let _: &Option<quire::sqlite::TimeLimit> = &it.time_limit; }
fn f1507() where quire::sqlite::ConnectionOptions: Clone {}
fn f1508() where quire::sqlite::ConnectionOptions: Send + Sync {}
use quire::sqlite::Delivery as _;
fn f1510() { let _: quire::sqlite::Delivery = quire::sqlite::Delivery::Quick {  }; }
fn f1511() { let _: quire::sqlite::Delivery = quire::sqlite::Delivery::Stream {  }; }
fn f1512() { let _: quire::sqlite::Delivery = quire::sqlite::Delivery::Hold {  }; }
fn f1513(it: quire::sqlite::Delivery) { use quire::sqlite::Delivery as E; match it { E::Quick { .. } | E::Stream { .. } | E::Hold { .. } => {} } }
fn f1514() where quire::sqlite::Delivery: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1515() where quire::sqlite::Delivery: Send + Sync {}
use quire::sqlite::Ran as _;
fn f1519(it: quire::sqlite::Ran) { let _: &bool = &it.wrote; }
fn f1520(it: quire::sqlite::Ran) { let _: &i64 = &it.last_insert_rowid; }
fn f1521(it: quire::sqlite::Ran) { let _: &u64 = &it.changes; }
fn f1522(it: quire::sqlite::Ran) { let _: &u64 = &it.total_changes; }
fn f1523(it: quire::sqlite::Ran) { let _: &usize = &it.parameters; }
fn f1524(it: quire::sqlite::Ran) { let _: &usize = &it.columns; }
fn f1525(it: quire::sqlite::Ran) { let _: &u64 = &it.rows; }
fn f1526(it: quire::sqlite::Ran) { let quire::sqlite::Ran { wrote: _, last_insert_rowid: _, changes: _, total_changes: _, parameters: _, columns: _, rows: _ } = it; }
fn f1527() where quire::sqlite::Ran: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1528() where quire::sqlite::Ran: Send + Sync {}
use quire::sqlite::Request as _;
fn f1530(it: quire::sqlite::Request) { let _: &quire::base::RequestId = &it.id; }
fn f1531(it: quire::sqlite::Request) { let _: &std::time::Duration = &it.age; }
fn f1533(it: quire::sqlite::Request) { let _: &std::time::Duration = &it.now; }
fn f1534(it: quire::sqlite::Request) { let _: &quire::sqlite::Retention = &it.retention; }
fn f1536() { let _: i32 = <quire::sqlite::Request>::FORGOTTEN; }
fn f1537() where quire::sqlite::Request: Clone + Copy + std::fmt::Debug {}
fn f1538() where quire::sqlite::Request: Send + Sync {}
use quire::sqlite::Retention as _;
fn f1540(it: quire::sqlite::Retention) { let _: &u64 = &it.bytes_max; }
fn f1541(it: quire::sqlite::Retention) { let _: &std::time::Duration = &it.kept_for; }
fn f1543() where quire::sqlite::Retention: Default {}
fn f1544() where quire::sqlite::Retention: Clone + Copy + std::fmt::Debug {}
fn f1545() where quire::sqlite::Retention: Send + Sync {}
use quire::sqlite::RowSink as _;
fn f1547<'s, X: quire::sqlite::RowSink>(a0: &'s mut X, a1: quire::sqlite::Columns<'_>) -> Result<(), quire::sqlite::SqlError> { <X as quire::sqlite::RowSink>::columns(a0, a1) }
fn f1549<'s, X: quire::sqlite::RowSink>(a0: &'s mut X, a1: quire::sqlite::Delivery) -> bool { <X as quire::sqlite::RowSink>::begin(a0, a1) }
use quire::sqlite::SqlError as _;
fn f1553(it: quire::sqlite::SqlError) { let _: &i32 = &it.code; }
fn f1554(it: quire::sqlite::SqlError) { let _: &String = &it.message; }
fn f1555(it: quire::sqlite::SqlError) { let _: &Option<Box<quire::pages::PagesError>> = &it.cause; }
fn f1556(it: quire::sqlite::SqlError) { let quire::sqlite::SqlError { code: _, message: _, cause: _ } = it; }
fn f1557(a0: i32, a1: &str) -> quire::sqlite::SqlError { <quire::sqlite::SqlError>::new(a0, a1) }
fn f1558<'s>(a0: &'s quire::sqlite::SqlError) -> i32 { <quire::sqlite::SqlError>::primary(a0) }
fn f1559<'s>(a0: &'s quire::sqlite::SqlError) -> bool { <quire::sqlite::SqlError>::is_interrupted(a0) }
fn f1560() where quire::sqlite::SqlError: From<rusqlite::Error> {}
fn f1561() where quire::sqlite::SqlError: std::fmt::Debug + std::error::Error {}
fn f1562() where quire::sqlite::SqlError: Send + Sync {}
use quire::sqlite::Surplus as _;
fn f1564() { let _: quire::sqlite::Surplus = quire::sqlite::Surplus::Kept {  }; }
fn f1565() { let _: quire::sqlite::Surplus = quire::sqlite::Surplus::Refused {  }; }
fn f1566(it: quire::sqlite::Surplus) { use quire::sqlite::Surplus as E; match it { E::Kept { .. } | E::Refused { .. } => {} } }
fn f1567() where quire::sqlite::Surplus: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1568() where quire::sqlite::Surplus: Send + Sync {}
use quire::sqlite::Value as _;
fn f1570() { let _: quire::sqlite::Value = quire::sqlite::Value::Null {  }; }
fn f1571(a0: i64) { let _: quire::sqlite::Value = quire::sqlite::Value::Integer { 0: a0 }; }
fn f1578() where quire::sqlite::Value: Clone + std::fmt::Debug + PartialEq {}
fn f1579() where quire::sqlite::Value: Send + Sync {}
use quire::sqlite::Published as _;
fn f1581(it: quire::sqlite::Published) { let _: &quire::pages::Point = &it.point; }
fn f1582(it: quire::sqlite::Published) { let _: &u64 = &it.epoch; }
fn f1583(it: quire::sqlite::Published) { let _: &quire::pages::store::Waiting = &it.waiting; }
fn f1584(it: quire::sqlite::Published) { let quire::sqlite::Published { point: _, epoch: _, waiting: _ } = it; }
fn f1585() where quire::sqlite::Published: Send + Sync {}
use quire::sqlite::Seen as _;
fn f1587(it: quire::sqlite::Seen) { let _: &u64 = &it.version; }
fn f1588(it: quire::sqlite::Seen) { let _: &u64 = &it.epoch; }
fn f1589(it: quire::sqlite::Seen) { let quire::sqlite::Seen { version: _, epoch: _ } = it; }
fn f1590() where quire::sqlite::Seen: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1591() where quire::sqlite::Seen: Send + Sync {}
use quire::sqlite::View as _;
fn f1593() { let _: quire::sqlite::View = quire::sqlite::View::Head {  }; }
fn f1594() { let _: quire::sqlite::View = quire::sqlite::View::Applied {  }; }
fn f1595(it: quire::sqlite::View) { use quire::sqlite::View as E; match it { E::Head { .. } | E::Applied { .. } => {} } }
fn f1596() where quire::sqlite::View: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1597() where quire::sqlite::View: Send + Sync {}
use quire::sqlite::ValueRef as _;
use quire::sqlite::Cancel as _;
fn f1600<'s>(a0: &'s quire::sqlite::Cancel) { <quire::sqlite::Cancel>::cancel(a0) }
fn f1601<'s>(a0: &'s quire::sqlite::Cancel) -> bool { <quire::sqlite::Cancel>::is_cancelled(a0) }
async fn f1602<'s>(a0: &'s quire::sqlite::Cancel) { <quire::sqlite::Cancel>::cancelled(a0).await }
fn f1603() where quire::sqlite::Cancel: Clone + std::fmt::Debug + Default {}
fn f1604() where quire::sqlite::Cancel: Send + Sync {}
use quire::sqlite::TimeLimit as _;
fn f1606(it: quire::sqlite::TimeLimit) { let _: &std::sync::Arc<dyn quire::base::Clock> = &it.clock; }
fn f1607(it: quire::sqlite::TimeLimit) { let _: &std::time::Duration = &it.max; }
fn f1608(it: quire::sqlite::TimeLimit) { let quire::sqlite::TimeLimit { clock: _, max: _ } = it; }
fn f1609() where quire::sqlite::TimeLimit: Clone {}
fn f1610() where quire::sqlite::TimeLimit: Send + Sync {}
use quire::sqlite::Stored as _;
fn f1612(a0: u64, a1: i64, a2: u64, a3: u64, a4: Vec<u8>) { let _: quire::sqlite::Stored = quire::sqlite::Stored::Statement { fingerprint: a0, last_insert_rowid: a1, changes: a2, total_changes: a3, rows: a4 }; }
fn f1613(a0: u64, a1: i32, a2: String) { let _: quire::sqlite::Stored = quire::sqlite::Stored::Failure { fingerprint: a0, code: a1, message: a2 }; }
fn f1614(a0: i64, a1: u64, a2: Vec<u8>) { let _: quire::sqlite::Stored = quire::sqlite::Stored::Transaction { last_insert_rowid: a0, changes: a1, outcome: a2 }; }
fn f1615(it: quire::sqlite::Stored) { use quire::sqlite::Stored as E; match it { E::Statement { .. } | E::Failure { .. } | E::Transaction { .. } => {} } }
fn f1616<'s>(a0: &'s quire::sqlite::Stored) -> Result<Vec<u8>, quire::sqlite::SqlError> { <quire::sqlite::Stored>::encode(a0) }
fn f1617(a0: &[u8]) -> Result<quire::sqlite::Stored, quire::codec::Malformed> { <quire::sqlite::Stored>::decode(a0) }
fn f1618(a0: u64, a1: &quire::sqlite::Ran, a2: Vec<u8>) -> quire::sqlite::Stored { <quire::sqlite::Stored>::statement(a0, a1, a2) }
fn f1619() where quire::sqlite::Stored: Clone + std::fmt::Debug + PartialEq {}
fn f1620() where quire::sqlite::Stored: Send + Sync {}
use quire::sqlite::TempSpace as _;
fn f1622(a0: std::sync::Arc<dyn quire::disk::Disk>, a1: u64) -> std::sync::Arc<quire::sqlite::TempSpace> { <quire::sqlite::TempSpace>::new(a0, a1) }
fn f1623(a0: std::sync::Arc<dyn quire::disk::Disk>, a1: u64, a2: std::sync::Arc<quire::disk::Room>) -> std::sync::Arc<quire::sqlite::TempSpace> { <quire::sqlite::TempSpace>::with_room(a0, a1, a2) }
fn f1624<'s>(a0: &'s std::sync::Arc<quire::sqlite::TempSpace>) { <quire::sqlite::TempSpace>::enter(a0) }
fn f1625() where quire::sqlite::TempSpace: Send + Sync {}
use quire::sqlite::give_back_memory as _;
fn f1627() { quire::sqlite::give_back_memory() }
use quire::sqlite::set_thread_clock as _;
fn f1629(a0: std::sync::Arc<dyn quire::base::Clock>) { quire::sqlite::set_thread_clock(a0) }
use quire::wire::code as _;
use quire::wire::error as _;
use quire::wire::files as _;
use quire::wire::frame as _;
use quire::wire::request as _;
use quire::wire::response as _;
use quire::wire::rows as _;
use quire::wire::schema as _;
use quire::wire::value as _;
use quire::wire::Handshake as _;
fn f1640() { let _: quire::wire::Handshake = quire::wire::Handshake::Current {  }; }
fn f1641() { let _: quire::wire::Handshake = quire::wire::Handshake::Legacy {  }; }
fn f1642() { let _: quire::wire::Handshake = quire::wire::Handshake::Peer {  }; }
fn f1643(it: quire::wire::Handshake) { use quire::wire::Handshake as E; match it { E::Current { .. } | E::Legacy { .. } | E::Peer { .. } => {} } }
fn f1644() { let _: usize = <quire::wire::Handshake>::BYTES; }
fn f1645(a0: u64) -> Option<quire::wire::Handshake> { <quire::wire::Handshake>::from_word(a0) }
fn f1646(a0: quire::wire::Handshake) -> u64 { <quire::wire::Handshake>::word(a0) }
fn f1648() where quire::wire::Handshake: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1649() where quire::wire::Handshake: Send + Sync {}
use quire::wire::EXTENSION_VERSION as _;
fn f1651() { let _: &u64 = &quire::wire::EXTENSION_VERSION; }
use quire::wire::EXTENSION_VERSION_ONCE as _;
fn f1653() { let _: &u64 = &quire::wire::EXTENSION_VERSION_ONCE; }
use quire::wire::Answer as _;
fn f1655() { let _: quire::wire::Answer = quire::wire::Answer::Close {  }; }
fn f1656(a0: u64, a1: &'static str) { let _: quire::wire::Answer = quire::wire::Answer::Failure { code: a0, text: a1 }; }
fn f1657(it: quire::wire::Answer) { use quire::wire::Answer as E; match it { E::Close { .. } | E::Failure { .. } => {} } }
fn f1658() where quire::wire::Answer: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1659() where quire::wire::Answer: Send + Sync {}
use quire::wire::WireError as _;
fn f1661(a0: u64, a1: u64) { let _: quire::wire::WireError = quire::wire::WireError::TooLong { bytes: a0, bytes_max: a1 }; }
fn f1662() { let _: quire::wire::WireError = quire::wire::WireError::EmptyBody {  }; }
fn f1663(a0: &'static str) { let _: quire::wire::WireError = quire::wire::WireError::Truncated { 0: a0 }; }
fn f1664(a0: &'static str) { let _: quire::wire::WireError = quire::wire::WireError::Malformed { 0: a0 }; }
fn f1665(a0: u8) { let _: quire::wire::WireError = quire::wire::WireError::UnknownRequest { 0: a0 }; }
fn f1666(a0: u8, a1: u8, a2: bool) { let _: quire::wire::WireError = quire::wire::WireError::UnknownSchema { kind: a0, schema: a1, two_schemas: a2 }; }
fn f1667(a0: u8) { let _: quire::wire::WireError = quire::wire::WireError::UnknownResponse { 0: a0 }; }
fn f1669<'s>(a0: &'s quire::wire::WireError) -> quire::wire::Answer { <quire::wire::WireError>::answer(a0) }
fn f1670<'s>(a0: &'s quire::wire::WireError) -> quire::base::Fate { <quire::wire::WireError>::fate(a0) }
fn f1671() where quire::wire::WireError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1672() where quire::wire::WireError: Send + Sync {}
use quire::wire::FilesDecoder as _;
fn f1674(a0: quire::wire::Header) -> Result<quire::wire::FilesDecoder, quire::wire::WireError> { <quire::wire::FilesDecoder>::new(a0) }
fn f1675<'s>(a0: &'s mut quire::wire::FilesDecoder) -> &'s mut bytes::BytesMut { <quire::wire::FilesDecoder>::space(a0) }
fn f1676<'s>(a0: &'s mut quire::wire::FilesDecoder) -> Result<Option<quire::wire::FilesPiece>, quire::wire::WireError> { <quire::wire::FilesDecoder>::next_piece(a0) }
fn f1677() where quire::wire::FilesDecoder: std::fmt::Debug {}
fn f1678() where quire::wire::FilesDecoder: Send + Sync {}
use quire::wire::FilesPiece as _;
fn f1680(a0: quire::driver::Text, a1: u64) { let _: quire::wire::FilesPiece = quire::wire::FilesPiece::File { name: a0, size: a1 }; }
fn f1681(a0: bytes::Bytes) { let _: quire::wire::FilesPiece = quire::wire::FilesPiece::Content { 0: a0 }; }
fn f1682() { let _: quire::wire::FilesPiece = quire::wire::FilesPiece::End {  }; }
fn f1683(it: quire::wire::FilesPiece) { use quire::wire::FilesPiece as E; match it { E::File { .. } | E::Content { .. } | E::End { .. } => {} } }
fn f1684() where quire::wire::FilesPiece: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1685() where quire::wire::FilesPiece: Send + Sync {}
use quire::wire::Frame as _;
fn f1687(it: quire::wire::Frame) { let _: &quire::wire::Header = &it.header; }
fn f1688(it: quire::wire::Frame) { let _: &bytes::Bytes = &it.body; }
fn f1689(it: quire::wire::Frame) { let quire::wire::Frame { header: _, body: _ } = it; }
fn f1690() where quire::wire::Frame: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1691() where quire::wire::Frame: Send + Sync {}
use quire::wire::FrameDecoder as _;
fn f1693() { let _: usize = <quire::wire::FrameDecoder>::READ_BYTES; }
fn f1694(a0: usize) -> quire::wire::FrameDecoder { <quire::wire::FrameDecoder>::new(a0) }
fn f1695<'s>(a0: &'s mut quire::wire::FrameDecoder, a1: usize) { <quire::wire::FrameDecoder>::set_frame_bytes_max(a0, a1) }
fn f1696<'s>(a0: &'s mut quire::wire::FrameDecoder) -> &'s mut bytes::BytesMut { <quire::wire::FrameDecoder>::space(a0) }
fn f1697<'s>(a0: &'s mut quire::wire::FrameDecoder, a1: &[u8]) { <quire::wire::FrameDecoder>::push(a0, a1) }
fn f1698<'s>(a0: &'s quire::wire::FrameDecoder) -> usize { <quire::wire::FrameDecoder>::buffered_bytes(a0) }
fn f1699<'s>(a0: &'s mut quire::wire::FrameDecoder) -> Option<u64> { <quire::wire::FrameDecoder>::handshake_word(a0) }
fn f1700(a0: quire::wire::FrameDecoder) -> bytes::BytesMut { <quire::wire::FrameDecoder>::into_rest(a0) }
fn f1701<'s>(a0: &'s mut quire::wire::FrameDecoder) -> Result<Option<quire::wire::Frame>, quire::wire::WireError> { <quire::wire::FrameDecoder>::next_frame(a0) }
fn f1702() where quire::wire::FrameDecoder: std::fmt::Debug {}
fn f1703() where quire::wire::FrameDecoder: Send + Sync {}
use quire::wire::Header as _;
fn f1705(it: quire::wire::Header) { let _: &u32 = &it.words; }
fn f1706(it: quire::wire::Header) { let _: &u8 = &it.kind; }
fn f1707(it: quire::wire::Header) { let _: &u8 = &it.schema; }
fn f1708(it: quire::wire::Header) { let quire::wire::Header { words: _, kind: _, schema: _ } = it; }
fn f1709() { let _: usize = <quire::wire::Header>::BYTES; }
fn f1712(a0: quire::wire::Header) -> u64 { <quire::wire::Header>::frame_bytes(a0) }
fn f1713(a0: quire::wire::Header, a1: usize) -> Result<(), quire::wire::WireError> { <quire::wire::Header>::check(a0, a1) }
fn f1714() where quire::wire::Header: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1715() where quire::wire::Header: Send + Sync {}
use quire::wire::ReadLevel as _;
use quire::wire::Request as _;
fn f1718() { let _: quire::wire::Request = quire::wire::Request::Leader {  }; }
fn f1719(a0: u64) { let _: quire::wire::Request = quire::wire::Request::Client { id: a0 }; }
fn f1720(a0: quire::driver::Text, a1: u64, a2: quire::driver::Text) { let _: quire::wire::Request = quire::wire::Request::Open { name: a0, flags: a1, vfs: a2 }; }
fn f1721(a0: u64, a1: quire::driver::Text, a2: bool) { let _: quire::wire::Request = quire::wire::Request::Prepare { database: a0, sql: a1, tail: a2 }; }
fn f1722(a0: u32, a1: u32, a2: quire::wire::Params) { let _: quire::wire::Request = quire::wire::Request::Exec { database: a0, statement: a1, params: a2 }; }
fn f1723(a0: u32, a1: u32, a2: quire::wire::Params) { let _: quire::wire::Request = quire::wire::Request::Query { database: a0, statement: a1, params: a2 }; }
fn f1724(a0: u32, a1: u32) { let _: quire::wire::Request = quire::wire::Request::Finalize { database: a0, statement: a1 }; }
fn f1725(a0: u64, a1: quire::driver::Text, a2: quire::wire::Params) { let _: quire::wire::Request = quire::wire::Request::ExecSql { database: a0, sql: a1, params: a2 }; }
fn f1726(a0: u64, a1: quire::driver::Text, a2: quire::wire::Params) { let _: quire::wire::Request = quire::wire::Request::QuerySql { database: a0, sql: a1, params: a2 }; }
fn f1727(a0: u64) { let _: quire::wire::Request = quire::wire::Request::Interrupt { database: a0 }; }
fn f1728(a0: u64, a1: quire::driver::Text) { let _: quire::wire::Request = quire::wire::Request::Connect { id: a0, address: a1 }; }
fn f1729(a0: u64, a1: quire::driver::Text) { let _: quire::wire::Request = quire::wire::Request::Add { id: a0, address: a1 }; }
fn f1730(a0: u64, a1: Option<u64>) { let _: quire::wire::Request = quire::wire::Request::Assign { id: a0, role: a1 }; }
fn f1731(a0: u64) { let _: quire::wire::Request = quire::wire::Request::Remove { id: a0 }; }
fn f1732(a0: quire::driver::Text) { let _: quire::wire::Request = quire::wire::Request::Dump { name: a0 }; }
fn f1733(a0: u64) { let _: quire::wire::Request = quire::wire::Request::Cluster { format: a0 }; }
fn f1734(a0: u64) { let _: quire::wire::Request = quire::wire::Request::Transfer { id: a0 }; }
fn f1735(a0: u64) { let _: quire::wire::Request = quire::wire::Request::Describe { format: a0 }; }
fn f1736(a0: u64) { let _: quire::wire::Request = quire::wire::Request::Weight { weight: a0 }; }
fn f1737(a0: u64, a1: u64) { let _: quire::wire::Request = quire::wire::Request::Hello { version: a0, flags: a1 }; }
fn f1738(a0: u64, a1: u64) { let _: quire::wire::Request = quire::wire::Request::ReadLevel { level: a0, max_staleness_ms: a1 }; }
fn f1739(a0: quire::driver::Text, a1: u64) { let _: quire::wire::Request = quire::wire::Request::Digest { database: a0, flags: a1 }; }
fn f1740() { let _: quire::wire::Request = quire::wire::Request::Databases {  }; }
fn f1741(a0: quire::driver::Text) { let _: quire::wire::Request = quire::wire::Request::Checkpoint { database: a0 }; }
fn f1742() { let _: quire::wire::Request = quire::wire::Request::Status {  }; }
fn f1743() { let _: quire::wire::Request = quire::wire::Request::Schema {  }; }
fn f1744(a0: u64, a1: [u8 ; 16], a2: u64) { let _: quire::wire::Request = quire::wire::Request::RequestId { database: a0, id: a1, age_ms: a2 }; }
fn f1745(a0: u64, a1: bytes::Bytes) { let _: quire::wire::Request = quire::wire::Request::Outcome { database: a0, outcome: a1 }; }
fn f1747<'s>(a0: &'s quire::wire::Request) -> u8 { <quire::wire::Request>::kind(a0) }
fn f1748<'s>(a0: &'s quire::wire::Request) -> u8 { <quire::wire::Request>::schema(a0) }
fn f1749(a0: &quire::wire::Frame) -> Result<quire::wire::Request, quire::wire::WireError> { <quire::wire::Request>::decode(a0) }
fn f1750<'s>(a0: &'s quire::wire::Request, a1: &mut bytes::BytesMut) -> Result<(), quire::wire::WireError> { <quire::wire::Request>::encode(a0, a1) }
fn f1751<'s>(a0: &'s quire::wire::Request) -> u64 { <quire::wire::Request>::encoded_bytes_max(a0) }
fn f1752() where quire::wire::Request: Clone + std::fmt::Debug + PartialEq {}
fn f1753() where quire::wire::Request: Send + Sync {}
use quire::wire::Dialect as _;
fn f1755(it: quire::wire::Dialect) { let _: &bool = &it.legacy; }
fn f1756(it: quire::wire::Dialect) { let _: &bool = &it.roles; }
fn f1757(it: quire::wire::Dialect) { let quire::wire::Dialect { legacy: _, roles: _ } = it; }
fn f1758() where quire::wire::Dialect: Default {}
fn f1759() where quire::wire::Dialect: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1760() where quire::wire::Dialect: Send + Sync {}
use quire::wire::File as _;
fn f1762(it: quire::wire::File) { let _: &quire::driver::Text = &it.name; }
fn f1763(it: quire::wire::File) { let _: &bytes::Bytes = &it.content; }
fn f1764(it: quire::wire::File) { let quire::wire::File { name: _, content: _ } = it; }
fn f1765() where quire::wire::File: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1766() where quire::wire::File: Send + Sync {}
use quire::wire::NodeInfo as _;
use quire::wire::Response as _;
fn f1769(a0: u64, a1: quire::driver::Text) { let _: quire::wire::Response = quire::wire::Response::Failure { code: a0, message: a1 }; }
fn f1770(a0: u64, a1: quire::driver::Text) { let _: quire::wire::Response = quire::wire::Response::Node { id: a0, address: a1 }; }
fn f1771(a0: quire::driver::Text) { let _: quire::wire::Response = quire::wire::Response::NodeLegacy { address: a0 }; }
fn f1772(a0: u64) { let _: quire::wire::Response = quire::wire::Response::Welcome { heartbeat_timeout_ms: a0 }; }
fn f1773(a0: Vec<quire::driver::NodeInfo>) { let _: quire::wire::Response = quire::wire::Response::Nodes { nodes: a0 }; }
fn f1774(a0: u32) { let _: quire::wire::Response = quire::wire::Response::Db { id: a0 }; }
fn f1775(a0: u32, a1: u32, a2: u64, a3: Option<u64>) { let _: quire::wire::Response = quire::wire::Response::Stmt { database: a0, statement: a1, params: a2, tail: a3 }; }
fn f1776(a0: i64, a1: u64) { let _: quire::wire::Response = quire::wire::Response::Result { last_insert_id: a0, rows_affected: a1 }; }
fn f1777(a0: bytes::Bytes) { let _: quire::wire::Response = quire::wire::Response::Rows { 0: a0 }; }
fn f1778() { let _: quire::wire::Response = quire::wire::Response::Empty {  }; }
fn f1779(a0: Vec<quire::wire::File>) { let _: quire::wire::Response = quire::wire::Response::Files { files: a0 }; }
fn f1780(a0: u64, a1: u64) { let _: quire::wire::Response = quire::wire::Response::Metadata { failure_domain: a0, weight: a1 }; }
fn f1781(a0: u64, a1: u64) { let _: quire::wire::Response = quire::wire::Response::HelloOk { version: a0, node: a1 }; }
fn f1782(a0: quire::driver::Digest) { let _: quire::wire::Response = quire::wire::Response::DigestOk { 0: a0 }; }
fn f1783(a0: Vec<quire::driver::Text>) { let _: quire::wire::Response = quire::wire::Response::DatabasesOk { names: a0 }; }
fn f1784(a0: quire::driver::Status) { let _: quire::wire::Response = quire::wire::Response::StatusOk { 0: a0 }; }
fn f1785(a0: quire::driver::SchemaStatus) { let _: quire::wire::Response = quire::wire::Response::SchemaOk { 0: a0 }; }
fn f1786(a0: i64, a1: u64, a2: bytes::Bytes) { let _: quire::wire::Response = quire::wire::Response::AlreadyExecuted { last_insert_id: a0, rows_affected: a1, outcome: a2 }; }
fn f1788(a0: u64, a1: &str) -> quire::wire::Response { <quire::wire::Response>::failure(a0, a1) }
fn f1789(a0: quire::wire::Answer) -> Option<quire::wire::Response> { <quire::wire::Response>::for_answer(a0) }
fn f1790<'s>(a0: &'s quire::wire::Response) -> u8 { <quire::wire::Response>::kind(a0) }
fn f1791<'s>(a0: &'s quire::wire::Response) -> u8 { <quire::wire::Response>::schema(a0) }
fn f1792(a0: &quire::wire::Frame) -> Result<quire::wire::Response, quire::wire::WireError> { <quire::wire::Response>::decode(a0) }
fn f1793(a0: &quire::wire::Frame, a1: quire::wire::Dialect) -> Result<quire::wire::Response, quire::wire::WireError> { <quire::wire::Response>::decode_as(a0, a1) }
fn f1794<'s>(a0: &'s quire::wire::Response, a1: &mut bytes::BytesMut) -> Result<(), quire::wire::WireError> { <quire::wire::Response>::encode(a0, a1) }
fn f1795() where quire::wire::Response: Clone + std::fmt::Debug + PartialEq {}
fn f1796() where quire::wire::Response: Send + Sync {}
use quire::wire::Status as _;
use quire::wire::StatusMember as _;
fn f1799(it: quire::wire::StatusMember) { let _: &u64 = &it.id; }
fn f1800(it: quire::wire::StatusMember) { let _: &quire::driver::Text = &it.address; }
fn f1801(it: quire::wire::StatusMember) { let _: &u64 = &it.role; }
fn f1802(it: quire::wire::StatusMember) { let _: &u64 = &it.answered_ms; }
fn f1805() where quire::wire::StatusMember: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1806() where quire::wire::StatusMember: Send + Sync {}
use quire::wire::Batch as _;
fn f1808() { let _: quire::wire::Batch = quire::wire::Batch::More {  }; }
fn f1809() { let _: quire::wire::Batch = quire::wire::Batch::Full {  }; }
fn f1810(it: quire::wire::Batch) { use quire::wire::Batch as E; match it { E::More { .. } | E::Full { .. } => {} } }
fn f1811() where quire::wire::Batch: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1812() where quire::wire::Batch: Send + Sync {}
use quire::wire::End as _;
fn f1814() { let _: quire::wire::End = quire::wire::End::Done {  }; }
fn f1815() { let _: quire::wire::End = quire::wire::End::Part {  }; }
fn f1816(it: quire::wire::End) { use quire::wire::End as E; match it { E::Done { .. } | E::Part { .. } => {} } }
fn f1817() where quire::wire::End: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1818() where quire::wire::End: Send + Sync {}
use quire::wire::RowsDecoder as _;
fn f1820<'a>(a0: &'a [u8]) -> Result<quire::wire::RowsDecoder<'a>, quire::wire::WireError> { <quire::wire::RowsDecoder<'a>>::new(a0) }
fn f1821<'a, 's>(a0: &'s quire::wire::RowsDecoder<'a>) -> &'s [&'a [u8]] { <quire::wire::RowsDecoder<'a>>::names(a0) }
fn f1822<'a, 's>(a0: &'s quire::wire::RowsDecoder<'a>) -> usize { <quire::wire::RowsDecoder<'a>>::rest_bytes(a0) }
fn f1823<'a, 's>(a0: &'s mut quire::wire::RowsDecoder<'a>, a1: &mut Vec<quire::wire::ValueRef<'a>>) -> Result<quire::wire::Step, quire::wire::WireError> { <quire::wire::RowsDecoder<'a>>::next_row(a0, a1) }
use quire::wire::RowsEncoder as _;
fn f1825() { let _: usize = <quire::wire::RowsEncoder>::BATCH_BYTES; }
fn f1826<'a>(a0: impl IntoIterator<Item = &'a [u8]>) -> quire::wire::RowsEncoder { <quire::wire::RowsEncoder>::new(a0) }
fn f1827(a0: quire::wire::RowsEncoder, a1: usize, a2: usize) -> quire::wire::RowsEncoder { <quire::wire::RowsEncoder>::with_limits(a0, a1, a2) }
fn f1828<'s>(a0: &'s quire::wire::RowsEncoder) -> usize { <quire::wire::RowsEncoder>::columns(a0) }
fn f1829<'s>(a0: &'s quire::wire::RowsEncoder) -> usize { <quire::wire::RowsEncoder>::rows(a0) }
fn f1830<'s>(a0: &'s mut quire::wire::RowsEncoder, a1: &mut bytes::BytesMut) { <quire::wire::RowsEncoder>::begin(a0, a1) }
fn f1831<'s>(a0: &'s mut quire::wire::RowsEncoder, a1: &mut bytes::BytesMut, a2: &[quire::wire::ValueRef<'_>]) -> Result<quire::wire::Batch, quire::wire::WireError> { <quire::wire::RowsEncoder>::row(a0, a1, a2) }
fn f1832<'s>(a0: &'s mut quire::wire::RowsEncoder, a1: &mut bytes::BytesMut, a2: quire::wire::End) -> Result<(), quire::wire::WireError> { <quire::wire::RowsEncoder>::finish(a0, a1, a2) }
fn f1833<'s>(a0: &'s mut quire::wire::RowsEncoder, a1: &mut bytes::BytesMut) { <quire::wire::RowsEncoder>::abandon(a0, a1) }
fn f1834() -> quire::wire::Answer { <quire::wire::RowsEncoder>::too_long() }
fn f1835() where quire::wire::RowsEncoder: Clone + std::fmt::Debug {}
fn f1836() where quire::wire::RowsEncoder: Send + Sync {}
use quire::wire::Step as _;
fn f1838() { let _: quire::wire::Step = quire::wire::Step::Row {  }; }
fn f1839(a0: quire::wire::End) { let _: quire::wire::Step = quire::wire::Step::End { 0: a0 }; }
fn f1840(it: quire::wire::Step) { use quire::wire::Step as E; match it { E::Row { .. } | E::End { .. } => {} } }
fn f1841() where quire::wire::Step: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1842() where quire::wire::Step: Send + Sync {}
use quire::wire::SchemaNode as _;
use quire::wire::SchemaStatus as _;
use quire::wire::BadParameter as _;
fn f1846(a0: quire::wire::BadParameter) -> quire::wire::Answer { <quire::wire::BadParameter>::answer(a0) }
fn f1847(a0: quire::wire::BadParameter) -> quire::base::Fate { <quire::wire::BadParameter>::fate(a0) }
fn f1848() where quire::wire::BadParameter: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1849() where quire::wire::BadParameter: Send + Sync {}
use quire::wire::Declared as _;
fn f1851() { let _: quire::wire::Declared = quire::wire::Declared::Plain {  }; }
fn f1852() { let _: quire::wire::Declared = quire::wire::Declared::Time {  }; }
fn f1853() { let _: quire::wire::Declared = quire::wire::Declared::Boolean {  }; }
fn f1854(it: quire::wire::Declared) { use quire::wire::Declared as E; match it { E::Plain { .. } | E::Time { .. } | E::Boolean { .. } => {} } }
fn f1855(a0: Option<&str>) -> quire::wire::Declared { <quire::wire::Declared>::of(a0) }
fn f1856(a0: quire::wire::Declared, a1: quire::wire::ValueRef<'_>) -> quire::wire::ValueRef<'_> { <quire::wire::Declared>::show(a0, a1) }
fn f1857() where quire::wire::Declared: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1858() where quire::wire::Declared: Send + Sync {}
use quire::wire::Params as _;
fn f1860() { let _: usize = <quire::wire::Params>::NARROW_MAX; }
fn f1861<'a>(a0: impl IntoIterator<Item = quire::wire::ValueRef<'a>>) -> quire::wire::Params { <quire::wire::Params>::new(a0) }
fn f1862(a0: quire::wire::Params) -> quire::wire::Params { <quire::wire::Params>::widened(a0) }
fn f1863<'s>(a0: &'s quire::wire::Params) -> usize { <quire::wire::Params>::len(a0) }
fn f1864<'s>(a0: &'s quire::wire::Params) -> bool { <quire::wire::Params>::is_empty(a0) }
fn f1865<'s>(a0: &'s quire::wire::Params) -> u8 { <quire::wire::Params>::schema(a0) }
fn f1866<'s>(a0: &'s quire::wire::Params) -> quire::wire::value::ParamsIter<'s> { <quire::wire::Params>::iter(a0) }
fn f1867<'s>(a0: &'s quire::wire::Params) -> u64 { <quire::wire::Params>::encoded_bytes_max(a0) }
fn f1868() where quire::wire::Params: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1869() where quire::wire::Params: Send + Sync {}
use quire::wire::Text as _;
use quire::wire::Value as _;
use quire::wire::ValueRef as _;
fn f1873<'a>(a0: i64) { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::Integer { 0: a0 }; }
fn f1874<'a>(a0: f64) { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::Float { 0: a0 }; }
fn f1875<'a>(a0: &'a [u8]) { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::Text { 0: a0 }; }
fn f1876<'a>(a0: &'a [u8]) { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::Blob { 0: a0 }; }
fn f1877<'a>() { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::Null {  }; }
fn f1878<'a>(a0: i64) { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::UnixTime { 0: a0 }; }
fn f1879<'a>(a0: &'a [u8]) { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::Iso8601 { 0: a0 }; }
fn f1880<'a>(a0: bool) { let _: quire::wire::ValueRef<'a> = quire::wire::ValueRef::Boolean { 0: a0 }; }
fn f1881<'a>(it: quire::wire::ValueRef<'a>) { use quire::wire::ValueRef as E; match it { E::Integer { .. } | E::Float { .. } | E::Text { .. } | E::Blob { .. } | E::Null { .. } | E::UnixTime { .. } | E::Iso8601 { .. } | E::Boolean { .. } => {} } }
fn f1882<'a>(a0: quire::wire::ValueRef<'a>) -> quire::driver::Value { <quire::wire::ValueRef<'a>>::to_value(a0) }
fn f1883<'a>(a0: quire::wire::ValueRef<'a>) -> u8 { <quire::wire::ValueRef<'a>>::code(a0) }
use quire::base::address::check as _;
fn f1885(a0: &str) -> Result<(), String> { quire::base::address::check(a0) }
use quire::base::address::check_listen as _;
fn f1887(a0: &str) -> Result<(), String> { quire::base::address::check_listen(a0) }
use quire::base::address::has_host_name as _;
fn f1889(a0: &str) -> bool { quire::base::address::has_host_name(a0) }
use quire::base::exec::Executor as _;
use quire::base::exec::Lane as _;
use quire::base::ids::NodeId as _;
use quire::base::ids::Role as _;
use quire::base::ids::MemberInfo as _;
use quire::base::ids::DatabaseId as _;
use quire::base::ids::DeltaId as _;
use quire::base::ids::RequestId as _;
use quire::base::ids::DatabaseName as _;
use quire::base::limits::DATABASE_NAME_BYTES_MAX as _;
fn f1903() { let _: &usize = &quire::base::limits::DATABASE_NAME_BYTES_MAX; }
use quire::base::limits::FRAME_BYTES_MAX as _;
fn f1905() { let _: &usize = &quire::base::limits::FRAME_BYTES_MAX; }
use quire::base::limits::DUMP_PIECE_BYTES as _;
fn f1907() { let _: &usize = &quire::base::limits::DUMP_PIECE_BYTES; }
use quire::base::limits::HANDSHAKE_TIMEOUT as _;
fn f1909() { let _: &std::time::Duration = &quire::base::limits::HANDSHAKE_TIMEOUT; }
use quire::base::limits::ENTRY_BYTES_MAX as _;
fn f1911() { let _: &usize = &quire::base::limits::ENTRY_BYTES_MAX; }
use quire::base::limits::PART_BYTES_MAX as _;
fn f1913() { let _: &usize = &quire::base::limits::PART_BYTES_MAX; }
use quire::base::limits::PARTS_IN_FLIGHT_MAX as _;
fn f1915() { let _: &usize = &quire::base::limits::PARTS_IN_FLIGHT_MAX; }
use quire::base::limits::LOG_SEGMENT_BYTES as _;
fn f1917() { let _: &u64 = &quire::base::limits::LOG_SEGMENT_BYTES; }
use quire::base::limits::LOG_CACHE_BYTES_MAX as _;
fn f1919() { let _: &usize = &quire::base::limits::LOG_CACHE_BYTES_MAX; }
use quire::base::limits::LOG_READ_BYTES_MAX as _;
fn f1921() { let _: &usize = &quire::base::limits::LOG_READ_BYTES_MAX; }
use quire::base::limits::RUN_AHEAD_TRANSACTIONS_MAX as _;
fn f1923() { let _: &usize = &quire::base::limits::RUN_AHEAD_TRANSACTIONS_MAX; }
use quire::base::limits::RUN_AHEAD_BYTES_MAX as _;
fn f1925() { let _: &usize = &quire::base::limits::RUN_AHEAD_BYTES_MAX; }
use quire::base::limits::BUSY_TIMEOUT as _;
fn f1927() { let _: &std::time::Duration = &quire::base::limits::BUSY_TIMEOUT; }
use quire::base::limits::BUSY_TIMEOUT_MAX as _;
fn f1929() { let _: &std::time::Duration = &quire::base::limits::BUSY_TIMEOUT_MAX; }
use quire::base::limits::IDLE_WRITER_MAX as _;
fn f1933() { let _: &std::time::Duration = &quire::base::limits::IDLE_WRITER_MAX; }
use quire::base::limits::REQUEST_RESULT_BYTES_MAX as _;
fn f1935() { let _: &usize = &quire::base::limits::REQUEST_RESULT_BYTES_MAX; }
use quire::base::limits::REQUEST_OVERHEAD_BYTES as _;
fn f1937() { let _: &u64 = &quire::base::limits::REQUEST_OVERHEAD_BYTES; }
use quire::base::limits::REQUESTS_BYTES_MAX as _;
fn f1939() { let _: &u64 = &quire::base::limits::REQUESTS_BYTES_MAX; }
use quire::base::limits::REQUESTS_KEPT_FOR as _;
fn f1941() { let _: &std::time::Duration = &quire::base::limits::REQUESTS_KEPT_FOR; }
use quire::base::limits::TRANSACTION_HEAP_BYTES_MAX as _;
fn f1945() { let _: &usize = &quire::base::limits::TRANSACTION_HEAP_BYTES_MAX; }
use quire::base::limits::SPILL_BYTES_MAX as _;
fn f1949() { let _: &u64 = &quire::base::limits::SPILL_BYTES_MAX; }
use quire::base::limits::PRESERVED_BYTES_MAX as _;
fn f1951() { let _: &u64 = &quire::base::limits::PRESERVED_BYTES_MAX; }
use quire::base::limits::PAGE_BOOKKEEPING_BYTES as _;
fn f1953() { let _: &usize = &quire::base::limits::PAGE_BOOKKEEPING_BYTES; }
use quire::base::limits::MEMORY_FIXED_BYTES_MAX as _;
fn f1955() { let _: &u64 = &quire::base::limits::MEMORY_FIXED_BYTES_MAX; }
use quire::base::limits::memory_bytes_max as _;
use quire::base::limits::PEER_FRAME_BYTES_MAX as _;
fn f1959() { let _: &usize = &quire::base::limits::PEER_FRAME_BYTES_MAX; }
use quire::base::limits::PEER_APPENDS_IN_FLIGHT_MAX as _;
fn f1961() { let _: &usize = &quire::base::limits::PEER_APPENDS_IN_FLIGHT_MAX; }
use quire::base::limits::PEER_APPEND_BYTES_IN_FLIGHT_MAX as _;
fn f1963() { let _: &usize = &quire::base::limits::PEER_APPEND_BYTES_IN_FLIGHT_MAX; }
use quire::base::limits::PEER_QUEUE_BYTES_MAX as _;
fn f1965() { let _: &usize = &quire::base::limits::PEER_QUEUE_BYTES_MAX; }
use quire::base::limits::PEER_REQUESTS_IN_FLIGHT_MAX as _;
fn f1967() { let _: &usize = &quire::base::limits::PEER_REQUESTS_IN_FLIGHT_MAX; }
use quire::base::limits::PEER_CONNECT_TIMEOUT as _;
fn f1969() { let _: &std::time::Duration = &quire::base::limits::PEER_CONNECT_TIMEOUT; }
use quire::base::limits::PEER_SILENCE_MAX as _;
fn f1971() { let _: &std::time::Duration = &quire::base::limits::PEER_SILENCE_MAX; }
use quire::base::limits::SNAPSHOT_SILENCE_MAX as _;
fn f1973() { let _: &std::time::Duration = &quire::base::limits::SNAPSHOT_SILENCE_MAX; }
use quire::base::limits::SNAPSHOT_CHUNK_BYTES_MAX as _;
fn f1975() { let _: &usize = &quire::base::limits::SNAPSHOT_CHUNK_BYTES_MAX; }
use quire::base::limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX as _;
fn f1977() { let _: &usize = &quire::base::limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX; }
use quire::base::limits::SNAPSHOT_HASHES_MAX as _;
fn f1979() { let _: &u32 = &quire::base::limits::SNAPSHOT_HASHES_MAX; }
use quire::base::limits::LOG_HELD_BYTES_MAX as _;
fn f1981() { let _: &u64 = &quire::base::limits::LOG_HELD_BYTES_MAX; }
use quire::base::limits::SNAPSHOT_ABOUT_BYTES_MAX as _;
fn f1983() { let _: &usize = &quire::base::limits::SNAPSHOT_ABOUT_BYTES_MAX; }
use quire::base::limits::COMMIT_TIMEOUT as _;
fn f1985() { let _: &std::time::Duration = &quire::base::limits::COMMIT_TIMEOUT; }
use quire::base::limits::HANDOVER_AT_STOP_MAX as _;
fn f1987() { let _: &std::time::Duration = &quire::base::limits::HANDOVER_AT_STOP_MAX; }
use quire::base::limits::JOIN_PAUSE as _;
fn f1993() { let _: &std::time::Duration = &quire::base::limits::JOIN_PAUSE; }
use quire::base::limits::JOIN_CHECK_MAX as _;
fn f1995() { let _: &std::time::Duration = &quire::base::limits::JOIN_CHECK_MAX; }
use quire::base::limits::JOIN_TIMEOUT as _;
fn f1997() { let _: &std::time::Duration = &quire::base::limits::JOIN_TIMEOUT; }
use quire::base::limits::TEMP_BYTES_MAX as _;
fn f1999() { let _: &u64 = &quire::base::limits::TEMP_BYTES_MAX; }
use quire::base::limits::PROPOSALS_OPEN_MAX as _;
fn f2001() { let _: &usize = &quire::base::limits::PROPOSALS_OPEN_MAX; }
use quire::base::limits::ENTRY_GATHERED_BYTES as _;
fn f2003() { let _: &usize = &quire::base::limits::ENTRY_GATHERED_BYTES; }
use quire::base::limits::REPAIR_ANSWER_MAX as _;
fn f2005() { let _: &std::time::Duration = &quire::base::limits::REPAIR_ANSWER_MAX; }
use quire::base::limits::HANDOVER_OF_DAMAGED_MAX as _;
fn f2007() { let _: &std::time::Duration = &quire::base::limits::HANDOVER_OF_DAMAGED_MAX; }
use quire::base::limits::REPAIR_VIEW_IDLE_MAX as _;
fn f2009() { let _: &std::time::Duration = &quire::base::limits::REPAIR_VIEW_IDLE_MAX; }
use quire::base::limits::REPAIR_VIEWS_MAX as _;
fn f2011() { let _: &usize = &quire::base::limits::REPAIR_VIEWS_MAX; }
use quire::base::limits::IDLE_CONNECTIONS_MAX as _;
fn f2013() { let _: &usize = &quire::base::limits::IDLE_CONNECTIONS_MAX; }
use quire::base::limits::CACHE_KIB as _;
fn f2015() { let _: &u32 = &quire::base::limits::CACHE_KIB; }
use quire::base::limits::WRITER_CACHE_KIB as _;
fn f2017() { let _: &u32 = &quire::base::limits::WRITER_CACHE_KIB; }
use quire::base::limits::SPILLED_BEFORE_CHECKPOINT_BYTES_MAX as _;
fn f2019() { let _: &u64 = &quire::base::limits::SPILLED_BEFORE_CHECKPOINT_BYTES_MAX; }
use quire::base::limits::PREPARED_STATEMENTS_MAX as _;
fn f2021() { let _: &usize = &quire::base::limits::PREPARED_STATEMENTS_MAX; }
use quire::base::limits::PREPARED_BYTES_MAX as _;
fn f2023() { let _: &usize = &quire::base::limits::PREPARED_BYTES_MAX; }
use quire::base::limits::REQUESTS_AHEAD_MAX as _;
fn f2025() { let _: &usize = &quire::base::limits::REQUESTS_AHEAD_MAX; }
use quire::base::limits::TEMP_HEAP_BYTES_MAX as _;
fn f2029() { let _: &usize = &quire::base::limits::TEMP_HEAP_BYTES_MAX; }
use quire::base::limits::LOG_HELD_AFTER_TRANSFER_MAX as _;
fn f2033() { let _: &std::time::Duration = &quire::base::limits::LOG_HELD_AFTER_TRANSFER_MAX; }
use quire::base::limits::CATCH_UP_STALL_MAX as _;
fn f2035() { let _: &std::time::Duration = &quire::base::limits::CATCH_UP_STALL_MAX; }
use quire::base::limits::WRITE_STALL_MAX as _;
fn f2037() { let _: &std::time::Duration = &quire::base::limits::WRITE_STALL_MAX; }
use quire::base::planted::VARIABLE as _;
fn f2039() { let _: &&str = &quire::base::planted::VARIABLE; }
use quire::base::planted::planted as _;
use quire::base::planted::plant as _;
use quire::base::quorum::Voice as _;
fn f2045() { let _: quire::base::quorum::Voice = quire::base::quorum::Voice::Answers {  }; }
fn f2046(a0: String) { let _: quire::base::quorum::Voice = quire::base::quorum::Voice::Silent { 0: a0 }; }
fn f2047(it: quire::base::quorum::Voice) { use quire::base::quorum::Voice as E; match it { E::Answers { .. } | E::Silent { .. } => {} } }
fn f2048() where quire::base::quorum::Voice: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2049() where quire::base::quorum::Voice: Send + Sync {}
use quire::base::quorum::votes_needed as _;
fn f2051(a0: usize) -> usize { quire::base::quorum::votes_needed(a0) }
use quire::base::quorum::no_leader as _;
fn f2053(a0: &[(String, quire::base::quorum::Voice)], a1: bool) -> String { quire::base::quorum::no_leader(a0, a1) }
use quire::cli::ask::Member as _;
fn f2055(it: quire::cli::ask::Member) { let _: &u64 = &it.id; }
fn f2056(it: quire::cli::ask::Member) { let _: &String = &it.address; }
fn f2057(it: quire::cli::ask::Member) { let quire::cli::ask::Member { id: _, address: _ } = it; }
fn f2058() where quire::cli::ask::Member: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2059() where quire::cli::ask::Member: Send + Sync {}
use quire::cli::ask::leader as _;
async fn f2061(a0: &str, a1: std::time::Duration) -> Result<Option<quire::cli::ask::Member>, quire::driver::DriverError> { quire::cli::ask::leader(a0, a1).await }
use quire::cli::ask::members as _;
async fn f2063(a0: &str, a1: std::time::Duration) -> Result<Vec<quire::cli::ask::Member>, quire::driver::DriverError> { quire::cli::ask::members(a0, a1).await }
use quire::cluster::nodes::OFFLINE_THRESHOLD as _;
fn f2105() { let _: &std::time::Duration = &quire::cluster::nodes::OFFLINE_THRESHOLD; }
use quire::cluster::nodes::SERVICES_OFFLINE_THRESHOLD as _;
fn f2107() { let _: &std::time::Duration = &quire::cluster::nodes::SERVICES_OFFLINE_THRESHOLD; }
use quire::cluster::nodes::NodeRow as _;
fn f2109(it: quire::cluster::nodes::NodeRow) { let _: &u64 = &it.id; }
fn f2110(it: quire::cluster::nodes::NodeRow) { let _: &String = &it.name; }
fn f2111(it: quire::cluster::nodes::NodeRow) { let _: &String = &it.address; }
fn f2112(it: quire::cluster::nodes::NodeRow) { let _: &quire::cluster::Level = &it.level; }
fn f2113(it: quire::cluster::nodes::NodeRow) { let _: &i64 = &it.heartbeat; }
fn f2114(it: quire::cluster::nodes::NodeRow) { let _: &bool = &it.pending; }
fn f2115(it: quire::cluster::nodes::NodeRow) { let quire::cluster::nodes::NodeRow { id: _, name: _, address: _, level: _, heartbeat: _, pending: _ } = it; }
fn f2116<'s>(a0: &'s quire::cluster::nodes::NodeRow, a1: i64, a2: std::time::Duration) -> bool { <quire::cluster::nodes::NodeRow>::is_offline(a0, a1, a2) }
fn f2117() where quire::cluster::nodes::NodeRow: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2118() where quire::cluster::nodes::NodeRow: Send + Sync {}
use quire::cluster::nodes::all as _;
async fn f2120(a0: &mut dyn quire::cluster::Tx) -> Result<Vec<quire::cluster::nodes::NodeRow>, quire::cluster::Error> { quire::cluster::nodes::all(a0).await }
use quire::cluster::nodes::pending as _;
async fn f2122(a0: &mut dyn quire::cluster::Tx) -> Result<Vec<quire::cluster::nodes::NodeRow>, quire::cluster::Error> { quire::cluster::nodes::pending(a0).await }
use quire::cluster::nodes::add as _;
async fn f2124(a0: &mut dyn quire::cluster::Tx, a1: &str, a2: &str, a3: u64, a4: u64) -> Result<u64, quire::cluster::Error> { quire::cluster::nodes::add(a0, a1, a2, a3, a4).await }
use quire::cluster::nodes::set_pending as _;
async fn f2126(a0: &mut dyn quire::cluster::Tx, a1: u64, a2: bool) -> Result<(), quire::cluster::Error> { quire::cluster::nodes::set_pending(a0, a1, a2).await }
use quire::cluster::nodes::update as _;
async fn f2128(a0: &mut dyn quire::cluster::Tx, a1: u64, a2: &str, a3: &str) -> Result<(), quire::cluster::Error> { quire::cluster::nodes::update(a0, a1, a2, a3).await }
use quire::cluster::nodes::remove as _;
async fn f2130(a0: &mut dyn quire::cluster::Tx, a1: u64) -> Result<(), quire::cluster::Error> { quire::cluster::nodes::remove(a0, a1).await }
use quire::cluster::nodes::by_id as _;
async fn f2132(a0: &mut dyn quire::cluster::Tx, a1: u64) -> Result<quire::cluster::nodes::NodeRow, quire::cluster::Error> { quire::cluster::nodes::by_id(a0, a1).await }
use quire::cluster::nodes::by_name as _;
async fn f2134(a0: &mut dyn quire::cluster::Tx, a1: &str) -> Result<quire::cluster::nodes::NodeRow, quire::cluster::Error> { quire::cluster::nodes::by_name(a0, a1).await }
use quire::cluster::nodes::by_address as _;
async fn f2136(a0: &mut dyn quire::cluster::Tx, a1: &str) -> Result<quire::cluster::nodes::NodeRow, quire::cluster::Error> { quire::cluster::nodes::by_address(a0, a1).await }
use quire::cluster::nodes::pending_by_address as _;
async fn f2138(a0: &mut dyn quire::cluster::Tx, a1: &str) -> Result<quire::cluster::nodes::NodeRow, quire::cluster::Error> { quire::cluster::nodes::pending_by_address(a0, a1).await }
use quire::cluster::nodes::rename as _;
async fn f2140(a0: &mut dyn quire::cluster::Tx, a1: &str, a2: &str) -> Result<(), quire::cluster::Error> { quire::cluster::nodes::rename(a0, a1, a2).await }
use quire::cluster::nodes::nodes_count as _;
async fn f2142(a0: &mut dyn quire::cluster::Tx) -> Result<u64, quire::cluster::Error> { quire::cluster::nodes::nodes_count(a0).await }
use quire::cluster::nodes::is_outdated as _;
async fn f2144(a0: &mut dyn quire::cluster::Tx, a1: &str) -> Result<bool, quire::cluster::Error> { quire::cluster::nodes::is_outdated(a0, a1).await }
use quire::cluster::nodes::heartbeat as _;
async fn f2146(a0: &mut dyn quire::cluster::Tx, a1: &str, a2: i64) -> Result<(), quire::cluster::Error> { quire::cluster::nodes::heartbeat(a0, a1, a2).await }
use quire::cluster::nodes::offline_threshold as _;
async fn f2148(a0: &mut dyn quire::cluster::Tx) -> Result<std::time::Duration, quire::cluster::Error> { quire::cluster::nodes::offline_threshold(a0).await }
use quire::cluster::nodes::services_offline_threshold as _;
async fn f2150(a0: &mut dyn quire::cluster::Tx) -> Result<std::time::Duration, quire::cluster::Error> { quire::cluster::nodes::services_offline_threshold(a0).await }
use quire::disk::real::RealDisk as _;
use quire::driver::sql::Piece as _;
fn f2156<'a>(it: quire::driver::sql::Piece<'a>) { let _: &&'a str = &it.text; }
fn f2157<'a>(it: quire::driver::sql::Piece<'a>) { let _: &usize = &it.line; }
fn f2158<'a>(it: quire::driver::sql::Piece<'a>) { let _: &usize = &it.start; }
fn f2159<'a>(it: quire::driver::sql::Piece<'a>) { let _: &bool = &it.complete; }
fn f2160<'a>(it: quire::driver::sql::Piece<'a>) { let quire::driver::sql::Piece { text: _, line: _, start: _, complete: _ } = it; }
use quire::driver::sql::pieces as _;
fn f2162(a0: &str) -> quire::driver::sql::Pieces<'_> { quire::driver::sql::pieces(a0) }
use quire::driver::sql::Pieces as _;
use quire::driver::sql::is_complete as _;
fn f2165(a0: &str) -> bool { quire::driver::sql::is_complete(a0) }
use quire::driver::sql::is_read_only as _;
fn f2167(a0: &str) -> bool { quire::driver::sql::is_read_only(a0) }
use quire::driver::sql::may_yield_rows as _;
fn f2169(a0: &str) -> bool { quire::driver::sql::may_yield_rows(a0) }
use quire::driver::sql::Control as _;
fn f2171() { let _: quire::driver::sql::Control = quire::driver::sql::Control::Begin {  }; }
fn f2172() { let _: quire::driver::sql::Control = quire::driver::sql::Control::Savepoint {  }; }
fn f2173() { let _: quire::driver::sql::Control = quire::driver::sql::Control::Release {  }; }
fn f2174() { let _: quire::driver::sql::Control = quire::driver::sql::Control::Commit {  }; }
fn f2175() { let _: quire::driver::sql::Control = quire::driver::sql::Control::Rollback {  }; }
fn f2176(it: quire::driver::sql::Control) { use quire::driver::sql::Control as E; match it { E::Begin { .. } | E::Savepoint { .. } | E::Release { .. } | E::Commit { .. } | E::Rollback { .. } => {} } }
fn f2177() where quire::driver::sql::Control: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2178() where quire::driver::sql::Control: Send + Sync {}
use quire::driver::sql::control as _;
fn f2180(a0: &str) -> Option<quire::driver::sql::Control> { quire::driver::sql::control(a0) }
use quire::driver::sql::fingerprint as _;
fn f2182(a0: &str) -> u64 { quire::driver::sql::fingerprint(a0) }
use quire::driver::store::SERVERS_MAX as _;
fn f2184() { let _: &usize = &quire::driver::store::SERVERS_MAX; }
use quire::driver::store::Server as _;
use quire::driver::store::ServerStore as _;
use quire::driver::store::MemoryStore as _;
use quire::driver::store::SqliteStore as _;
use quire::driver::store::YamlStore as _;
use quire::driver::store::Role as _;
use quire::member::session::Session as _;
use quire::node::config::Config as _;
use quire::node::config::Member as _;
fn f2338(it: quire::node::config::Member) { let _: &u64 = &it.failure_domain; }
fn f2339(it: quire::node::config::Member) { let _: &u64 = &it.weight; }
fn f2340() where quire::node::config::Member: Clone + std::fmt::Debug + Default + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2341() where quire::node::config::Member: Send + Sync {}
use quire::node::config::Roles as _;
fn f2343(it: quire::node::config::Roles) { let _: &bool = &it.automatic; }
fn f2344(it: quire::node::config::Roles) { let _: &u32 = &it.voters; }
fn f2345(it: quire::node::config::Roles) { let _: &u32 = &it.standbys; }
fn f2346(it: quire::node::config::Roles) { let _: &std::time::Duration = &it.offline_after; }
fn f2347() where quire::node::config::Roles: Default {}
fn f2348() where quire::node::config::Roles: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2349() where quire::node::config::Roles: Send + Sync {}
use quire::node::config::Schema as _;
fn f2351(it: quire::node::config::Schema) { let _: &Option<std::path::PathBuf> = &it.dir; }
fn f2352(it: quire::node::config::Schema) { let _: &String = &it.database; }
fn f2353(it: quire::node::config::Schema) { let _: &quire::node::config::WhenBehind = &it.when_behind; }
fn f2354() where quire::node::config::Schema: Default {}
fn f2355() where quire::node::config::Schema: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2356() where quire::node::config::Schema: Send + Sync {}
use quire::node::config::WhenBehind as _;
fn f2358() { let _: quire::node::config::WhenBehind = quire::node::config::WhenBehind::Wait {  }; }
fn f2359() { let _: quire::node::config::WhenBehind = quire::node::config::WhenBehind::Exit {  }; }
fn f2360(it: quire::node::config::WhenBehind) { use quire::node::config::WhenBehind as E; match it { E::Wait { .. } | E::Exit { .. } => {} } }
fn f2361() where quire::node::config::WhenBehind: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2362() where quire::node::config::WhenBehind: Send + Sync {}
use quire::node::config::Timeouts as _;
fn f2364(it: quire::node::config::Timeouts) { let _: &std::time::Duration = &it.heartbeat; }
fn f2365(it: quire::node::config::Timeouts) { let _: &std::time::Duration = &it.election_min; }
fn f2366(it: quire::node::config::Timeouts) { let _: &std::time::Duration = &it.election_max; }
fn f2367(it: quire::node::config::Timeouts) { let _: &std::time::Duration = &it.busy; }
fn f2368(it: quire::node::config::Timeouts) { let _: &std::time::Duration = &it.idle_transaction; }
fn f2369(it: quire::node::config::Timeouts) { let _: &std::time::Duration = &it.idle_writer; }
fn f2370(it: quire::node::config::Timeouts) { let _: &Option<std::time::Duration> = &it.statement; }
fn f2371() where quire::node::config::Timeouts: Default {}
fn f2372() where quire::node::config::Timeouts: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2373() where quire::node::config::Timeouts: Send + Sync {}
use quire::node::config::Limits as _;
fn f2375(it: quire::node::config::Limits) { let _: &u32 = &it.connections; }
fn f2376(it: quire::node::config::Limits) { let _: &u64 = &it.frame_bytes; }
fn f2377(it: quire::node::config::Limits) { let _: &u32 = &it.run_ahead_transactions; }
fn f2378(it: quire::node::config::Limits) { let _: &u64 = &it.run_ahead_bytes; }
fn f2379(it: quire::node::config::Limits) { let _: &u64 = &it.transaction_bytes; }
fn f2380(it: quire::node::config::Limits) { let _: &u64 = &it.overlay_bytes; }
fn f2381(it: quire::node::config::Limits) { let _: &u64 = &it.log_keep_bytes; }
fn f2382(it: quire::node::config::Limits) { let _: &u64 = &it.log_segment_bytes; }
fn f2383(it: quire::node::config::Limits) { let _: &Option<u64> = &it.disk_budget; }
fn f2384() where quire::node::config::Limits: Default {}
fn f2385() where quire::node::config::Limits: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2386() where quire::node::config::Limits: Send + Sync {}
use quire::node::config::Log as _;
fn f2388(it: quire::node::config::Log) { let _: &quire::node::config::LogFormat = &it.format; }
fn f2389(it: quire::node::config::Log) { let _: &String = &it.level; }
fn f2390() where quire::node::config::Log: Default {}
fn f2391() where quire::node::config::Log: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2392() where quire::node::config::Log: Send + Sync {}
use quire::node::config::LogFormat as _;
fn f2394() { let _: quire::node::config::LogFormat = quire::node::config::LogFormat::Text {  }; }
fn f2395() { let _: quire::node::config::LogFormat = quire::node::config::LogFormat::Json {  }; }
fn f2396(it: quire::node::config::LogFormat) { use quire::node::config::LogFormat as E; match it { E::Text { .. } | E::Json { .. } => {} } }
fn f2397() where quire::node::config::LogFormat: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f2398() where quire::node::config::LogFormat: Send + Sync {}
use quire::node::config::ConfigError as _;
use quire::node::config::Override as _;
fn f2401(a0: &str, a1: &str, a2: impl Into<toml::Value>) -> quire::node::config::Override { <quire::node::config::Override>::new(a0, a1, a2) }
fn f2402(a0: &str) -> Result<quire::node::config::Override, quire::node::ConfigError> { <quire::node::config::Override>::parse(a0) }
fn f2403() where quire::node::config::Override: Clone + std::fmt::Debug + PartialEq {}
fn f2404() where quire::node::config::Override: Send + Sync {}
use quire::node::offline::Offline as _;
fn f2406(it: quire::node::offline::Offline) { let _: &quire::raft::membership::Members = &it.members; }
fn f2407(it: quire::node::offline::Offline) { let _: &std::collections::BTreeMap<String, u64> = &it.databases; }
fn f2408(a0: &std::path::Path) -> Result<quire::node::offline::Offline, quire::node::NodeError> { <quire::node::offline::Offline>::open(a0) }
fn f2409(a0: std::sync::Arc<dyn quire::disk::Disk>) -> Result<quire::node::offline::Offline, quire::node::NodeError> { <quire::node::offline::Offline>::look_at(a0) }
fn f2410<'s>(a0: &'s quire::node::offline::Offline) -> quire::base::NodeId { <quire::node::offline::Offline>::node(a0) }
fn f2411<'s>(a0: &'s quire::node::offline::Offline) -> &'s str { <quire::node::offline::Offline>::address(a0) }
fn f2412<'s>(a0: &'s quire::node::offline::Offline) -> u64 { <quire::node::offline::Offline>::cluster(a0) }
fn f2413<'s>(a0: &'s quire::node::offline::Offline) -> Option<quire::log::LogId> { <quire::node::offline::Offline>::last(a0) }
fn f2414<'s>(a0: &'s quire::node::offline::Offline) -> Option<quire::log::LogId> { <quire::node::offline::Offline>::committed(a0) }
fn f2415(a0: quire::node::offline::Offline, a1: &dyn quire::base::Randomness) -> Result<String, quire::node::NodeError> { <quire::node::offline::Offline>::take_over(a0, a1) }
fn f2416() where quire::node::offline::Offline: Send + Sync {}
use quire::pages::catalog::PAGE_SIZE as _;
fn f2418() { let _: &usize = &quire::pages::catalog::PAGE_SIZE; }
use quire::pages::catalog::Applied as _;
fn f2420(it: quire::pages::catalog::Applied) { let _: &Option<quire::log::LogId> = &it.last; }
fn f2421(it: quire::pages::catalog::Applied) { let _: &Vec<u8> = &it.membership; }
fn f2422(it: quire::pages::catalog::Applied) { let quire::pages::catalog::Applied { last: _, membership: _ } = it; }
fn f2423() where quire::pages::catalog::Applied: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2424() where quire::pages::catalog::Applied: Send + Sync {}
use quire::pages::catalog::Catalog as _;
use quire::pages::delta::DeltaHeader as _;
fn f2427(it: quire::pages::delta::DeltaHeader) { let _: &quire::base::DatabaseId = &it.database; }
fn f2428(it: quire::pages::delta::DeltaHeader) { let _: &quire::base::DeltaId = &it.id; }
fn f2429(it: quire::pages::delta::DeltaHeader) { let _: &quire::base::DeltaId = &it.parent; }
fn f2430(it: quire::pages::delta::DeltaHeader) { let _: &u64 = &it.base_version; }
fn f2431(it: quire::pages::delta::DeltaHeader) { let _: &u32 = &it.page_count; }
fn f2432(it: quire::pages::delta::DeltaHeader) { let _: &u128 = &it.digest_before; }
fn f2433(it: quire::pages::delta::DeltaHeader) { let _: &u128 = &it.digest_after; }
fn f2434(it: quire::pages::delta::DeltaHeader) { let _: &u32 = &it.changed_count; }
fn f2435(it: quire::pages::delta::DeltaHeader) { let quire::pages::delta::DeltaHeader { database: _, id: _, parent: _, base_version: _, page_count: _, digest_before: _, digest_after: _, changed_count: _ } = it; }
fn f2436() { let _: usize = <quire::pages::delta::DeltaHeader>::BYTES; }
fn f2437<'s>(a0: &'s quire::pages::delta::DeltaHeader, a1: &mut Vec<u8>) { <quire::pages::delta::DeltaHeader>::encode(a0, a1) }
fn f2439() where quire::pages::delta::DeltaHeader: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2440() where quire::pages::delta::DeltaHeader: Send + Sync {}
use quire::pages::delta::ChangedPage as _;
fn f2442<'a>(it: quire::pages::delta::ChangedPage<'a>) { let _: &quire::pages::PageNo = &it.number; }
fn f2443<'a, 's>(a0: &'s quire::pages::delta::ChangedPage<'a>) -> bool { <quire::pages::delta::ChangedPage<'a>>::is_whole(a0) }
fn f2445<'a, 's>(a0: &'s quire::pages::delta::ChangedPage<'a>, a1: &mut [u8]) -> Result<(), quire::codec::Malformed> { <quire::pages::delta::ChangedPage<'a>>::patch(a0, a1) }
use quire::pages::delta::encode_whole as _;
fn f2447(a0: quire::pages::PageNo, a1: &[u8], a2: &mut Vec<u8>) { quire::pages::delta::encode_whole(a0, a1, a2) }
use quire::pages::delta::encode_changed as _;
fn f2449(a0: quire::pages::PageNo, a1: &[u8], a2: &[u8], a3: &mut Vec<u8>) -> bool { quire::pages::delta::encode_changed(a0, a1, a2, a3) }
use quire::pages::encoded::Parts as _;
fn f2458<'s>(a0: &'s quire::pages::encoded::Parts) -> u32 { <quire::pages::encoded::Parts>::count(a0) }
fn f2459<'s>(a0: &'s quire::pages::encoded::Parts) -> &'s [u8] { <quire::pages::encoded::Parts>::header(a0) }
fn f2460<'s>(a0: &'s quire::pages::encoded::Parts, a1: u32) -> std::io::Result<Vec<u8>> { <quire::pages::encoded::Parts>::read(a0, a1) }
fn f2461() where quire::pages::encoded::Parts: Send + Sync {}
use quire::pages::incoming::Incoming as _;
fn f2478<'s>(a0: &'s mut quire::pages::incoming::Incoming, a1: quire::base::DatabaseId, a2: quire::pages::PageNo, a3: &[u128]) -> Result<Vec<quire::pages::PageNo>, quire::pages::PagesError> { <quire::pages::incoming::Incoming>::missing(a0, a1, a2, a3) }
fn f2479<'s>(a0: &'s mut quire::pages::incoming::Incoming, a1: quire::base::DatabaseId, a2: quire::pages::PageNo, a3: &[u8]) -> Result<(), quire::pages::PagesError> { <quire::pages::incoming::Incoming>::receive(a0, a1, a2, a3) }
fn f2481(a0: quire::pages::incoming::Incoming) -> Result<quire::pages::incoming::Ready, quire::pages::PagesError> { <quire::pages::incoming::Incoming>::finish(a0) }
fn f2482() where quire::pages::incoming::Incoming: Send + Sync {}
use quire::pages::incoming::Scope as _;
fn f2491() { let _: quire::pages::incoming::Scope = quire::pages::incoming::Scope::Part {  }; }
fn f2492(it: quire::pages::incoming::Scope) { use quire::pages::incoming::Scope as E; match it { E::Whole { .. } | E::Part { .. } => {} } }
fn f2493() where quire::pages::incoming::Scope: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2494() where quire::pages::incoming::Scope: Send + Sync {}
use quire::pages::incoming::Ready as _;
fn f2496() where quire::pages::incoming::Ready: Send + Sync {}
use quire::pages::page::PageNo as _;
use quire::pages::page::is_page_size as _;
fn f2499(a0: usize) -> bool { quire::pages::page::is_page_size(a0) }
use quire::pages::page::lock_byte_page as _;
fn f2501(a0: usize) -> quire::pages::PageNo { quire::pages::page::lock_byte_page(a0) }
use quire::pages::page::page_hash as _;
fn f2503(a0: quire::pages::PageNo, a1: &[u8]) -> u128 { quire::pages::page::page_hash(a0, a1) }
use quire::pages::store::Point as _;
use quire::pages::store::Place as _;
fn f2542(it: quire::pages::store::Place) { let _: &u64 = &it.index; }
fn f2543(it: quire::pages::store::Place) { let _: &u32 = &it.ordinal; }
fn f2544(it: quire::pages::store::Place) { let quire::pages::store::Place { index: _, ordinal: _ } = it; }
fn f2545() where quire::pages::store::Place: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord {}
fn f2546() where quire::pages::store::Place: Send + Sync {}
use quire::pages::store::ApplyOutcome as _;
fn f2548() { let _: quire::pages::store::ApplyOutcome = quire::pages::store::ApplyOutcome::Applied {  }; }
fn f2549() { let _: quire::pages::store::ApplyOutcome = quire::pages::store::ApplyOutcome::Staged {  }; }
fn f2550() { let _: quire::pages::store::ApplyOutcome = quire::pages::store::ApplyOutcome::Refused {  }; }
fn f2551() { let _: quire::pages::store::ApplyOutcome = quire::pages::store::ApplyOutcome::Skipped {  }; }
fn f2552(it: quire::pages::store::ApplyOutcome) { use quire::pages::store::ApplyOutcome as E; match it { E::Applied { .. } | E::Staged { .. } | E::Refused { .. } | E::Skipped { .. } => {} } }
fn f2553() where quire::pages::store::ApplyOutcome: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2554() where quire::pages::store::ApplyOutcome: Send + Sync {}
use quire::pages::store::Resolution as _;
fn f2556() { let _: quire::pages::store::Resolution = quire::pages::store::Resolution::Applied {  }; }
fn f2557(a0: bool) { let _: quire::pages::store::Resolution = quire::pages::store::Resolution::Dropped { proposed: a0 }; }
fn f2558(it: quire::pages::store::Resolution) { use quire::pages::store::Resolution as E; match it { E::Applied { .. } | E::Dropped { .. } => {} } }
fn f2559() where quire::pages::store::Resolution: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2560() where quire::pages::store::Resolution: Send + Sync {}
use quire::pages::store::Outgoing as _;
fn f2562(it: quire::pages::store::Outgoing) { let _: &quire::base::DeltaId = &it.id; }
fn f2563(it: quire::pages::store::Outgoing) { let _: &bytes::Bytes = &it.bytes; }
fn f2564(it: quire::pages::store::Outgoing) { let _: &Option<(std::sync::Arc<quire::pages::encoded::Parts>, u32)> = &it.part; }
fn f2565(it: quire::pages::store::Outgoing) { let quire::pages::store::Outgoing { id: _, bytes: _, part: _ } = it; }
fn f2566() where quire::pages::store::Outgoing: Clone {}
fn f2567() where quire::pages::store::Outgoing: Send + Sync {}
use quire::pages::store::Store as _;
use quire::pages::store::Waiting as _;
fn f2570(a0: quire::pages::store::Resolution) { let _: quire::pages::store::Waiting = quire::pages::store::Waiting::Now { 0: a0 }; }
fn f2571(a0: futures::channel::oneshot::Receiver<quire::pages::store::Resolution>) { let _: quire::pages::store::Waiting = quire::pages::store::Waiting::Later { 0: a0 }; }
fn f2572(it: quire::pages::store::Waiting) { use quire::pages::store::Waiting as E; match it { E::Now { .. } | E::Later { .. } => {} } }
async fn f2573(a0: quire::pages::store::Waiting) -> quire::pages::store::Resolution { <quire::pages::store::Waiting>::resolved(a0).await }
fn f2574() where quire::pages::store::Waiting: Send + Sync {}
use quire::pages::store::Snapshot as _;
use quire::pages::view::View as _;
fn f2591<'s>(a0: &'s quire::pages::view::View) -> &'s quire::pages::catalog::Applied { <quire::pages::view::View>::applied(a0) }
fn f2594() where quire::pages::view::View: Send + Sync {}
use quire::raft::command::DELTA_OVERHEAD_BYTES as _;
fn f2625() { let _: &usize = &quire::raft::command::DELTA_OVERHEAD_BYTES; }
use quire::raft::command::Decoded as _;
fn f2627<'a>(a0: Vec<&'a [u8]>) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Deltas { 0: a0 }; }
fn f2628<'a>(a0: quire::base::DatabaseName, a1: usize) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Create { name: a0, page_size: a1 }; }
fn f2629<'a>(a0: quire::pages::Part<'a>) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Part { 0: a0 }; }
fn f2630<'a>(a0: quire::base::DatabaseId, a1: quire::base::DeltaId) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Discard { database: a0, id: a1 }; }
use quire::raft::command::deltas as _;
fn f2633(a0: &[bytes::Bytes]) -> quire::raft::Command { quire::raft::command::deltas(a0) }
use quire::raft::command::create as _;
fn f2635(a0: &quire::base::DatabaseName, a1: usize) -> quire::raft::Command { quire::raft::command::create(a0, a1) }
use quire::raft::command::part as _;
fn f2637(a0: &quire::pages::Part<'_>) -> quire::raft::Command { quire::raft::command::part(a0) }
use quire::raft::command::discard as _;
fn f2639(a0: quire::base::DatabaseId, a1: quire::base::DeltaId) -> quire::raft::Command { quire::raft::command::discard(a0, a1) }
use quire::raft::command::decode as _;
fn f2641(a0: &[u8]) -> Result<quire::raft::command::Decoded<'_>, quire::codec::Malformed> { quire::raft::command::decode(a0) }
use quire::raft::connection::prepare_tcp as _;
fn f2664(a0: &tokio::net::TcpStream) -> std::io::Result<()> { quire::raft::connection::prepare_tcp(a0) }
use quire::raft::connection::PeerAddress as _;
fn f2666<'s>(a0: &'s quire::raft::connection::PeerAddress) -> String { <quire::raft::connection::PeerAddress>::get(a0) }
fn f2667<'s>(a0: &'s quire::raft::connection::PeerAddress, a1: &str) { <quire::raft::connection::PeerAddress>::set(a0, a1) }
fn f2668() where quire::raft::connection::PeerAddress: From<String> {}
fn f2669() where quire::raft::connection::PeerAddress: Clone {}
fn f2670() where quire::raft::connection::PeerAddress: Send + Sync {}
use quire::raft::connection::Identity as _;
fn f2672(a0: u64, a1: u64) -> std::sync::Arc<quire::raft::connection::Identity> { <quire::raft::connection::Identity>::new(a0, a1) }
fn f2673<'s>(a0: &'s quire::raft::connection::Identity) -> u64 { <quire::raft::connection::Identity>::node(a0) }
fn f2674<'s>(a0: &'s quire::raft::connection::Identity) -> u64 { <quire::raft::connection::Identity>::cluster(a0) }
fn f2675<'s>(a0: &'s quire::raft::connection::Identity, a1: u64) -> bool { <quire::raft::connection::Identity>::join(a0, a1) }
fn f2676<'s>(a0: &'s quire::raft::connection::Identity, a1: &[quire::base::MemberInfo]) { <quire::raft::connection::Identity>::learn(a0, a1) }
fn f2677() where quire::raft::connection::Identity: Send + Sync {}
use quire::raft::connection::FrameReader as _;
async fn f2679<'s>(a0: &'s mut quire::raft::connection::FrameReader) -> std::io::Result<Option<(u8, bytes::Bytes)>> { <quire::raft::connection::FrameReader>::next(a0).await }
fn f2680() where quire::raft::connection::FrameReader: Send + Sync {}
use quire::raft::connection::FrameWriter as _;
fn f2682<'s>(a0: &'s mut quire::raft::connection::FrameWriter, a1: quire::raft::frames::Frame) { <quire::raft::connection::FrameWriter>::push(a0, a1) }
fn f2683<'s>(a0: &'s quire::raft::connection::FrameWriter) -> usize { <quire::raft::connection::FrameWriter>::queued_bytes(a0) }
fn f2684<'s>(a0: &'s quire::raft::connection::FrameWriter) -> bool { <quire::raft::connection::FrameWriter>::pending(a0) }
async fn f2685<'s>(a0: &'s mut quire::raft::connection::FrameWriter) -> std::io::Result<()> { <quire::raft::connection::FrameWriter>::write_some(a0).await }
async fn f2686<'s>(a0: &'s mut quire::raft::connection::FrameWriter) -> std::io::Result<()> { <quire::raft::connection::FrameWriter>::write_all(a0).await }
fn f2687() where quire::raft::connection::FrameWriter: Send + Sync {}
use quire::raft::connection::ConnectError as _;
fn f2699(a0: String, a1: std::io::Error) { let _: quire::raft::connection::ConnectError = quire::raft::connection::ConnectError::Unreachable { address: a0, error: a1 }; }
fn f2700(a0: String) { let _: quire::raft::connection::ConnectError = quire::raft::connection::ConnectError::WrongCluster { address: a0 }; }
fn f2701(a0: String, a1: String) { let _: quire::raft::connection::ConnectError = quire::raft::connection::ConnectError::Refused { address: a0, reason: a1 }; }
fn f2702(it: quire::raft::connection::ConnectError) { use quire::raft::connection::ConnectError as E; match it { E::Unreachable { .. } | E::WrongCluster { .. } | E::Refused { .. } => {} } }
fn f2703() where quire::raft::connection::ConnectError: std::fmt::Debug + std::error::Error {}
fn f2704() where quire::raft::connection::ConnectError: Send + Sync {}
use quire::raft::connection::connect as _;
use quire::raft::connection::lost_its_data as _;
fn f2710(a0: quire::base::NodeId) -> String { quire::raft::connection::lost_its_data(a0) }
use quire::raft::connection::admit as _;
use quire::raft::connection::read_hello as _;
use quire::raft::frames::PREAMBLE as _;
fn f2756() { let _: &[u8 ; 8] = &quire::raft::frames::PREAMBLE; }
use quire::raft::frames::VERSION as _;
fn f2758() { let _: &u32 = &quire::raft::frames::VERSION; }
use quire::raft::frames::HEADER_BYTES as _;
fn f2760() { let _: &usize = &quire::raft::frames::HEADER_BYTES; }
use quire::raft::frames::HELLO_BYTES_MAX as _;
fn f2762() { let _: &usize = &quire::raft::frames::HELLO_BYTES_MAX; }
use quire::raft::frames::kind as _;
use quire::raft::frames::Channel as _;
fn f2765() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Append {  }; }
fn f2766() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Requests {  }; }
fn f2767() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Snapshot {  }; }
fn f2768() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Client {  }; }
fn f2769(it: quire::raft::frames::Channel) { use quire::raft::frames::Channel as E; match it { E::Append { .. } | E::Requests { .. } | E::Snapshot { .. } | E::Client { .. } => {} } }
fn f2770() where quire::raft::frames::Channel: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2771() where quire::raft::frames::Channel: Send + Sync {}
use quire::raft::frames::Header as _;
fn f2773(it: quire::raft::frames::Header) { let _: &usize = &it.body_bytes; }
fn f2774(it: quire::raft::frames::Header) { let _: &u8 = &it.kind; }
fn f2777() where quire::raft::frames::Header: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2778() where quire::raft::frames::Header: Send + Sync {}
use quire::raft::frames::FrameBuilder as _;
fn f2780(a0: u8, a1: usize) -> quire::raft::frames::FrameBuilder { <quire::raft::frames::FrameBuilder>::new(a0, a1) }
fn f2781<'s>(a0: &'s mut quire::raft::frames::FrameBuilder) -> &'s mut bytes::BytesMut { <quire::raft::frames::FrameBuilder>::fields(a0) }
fn f2782<'s>(a0: &'s mut quire::raft::frames::FrameBuilder, a1: &bytes::Bytes) { <quire::raft::frames::FrameBuilder>::payload(a0, a1) }
fn f2783<'s>(a0: &'s quire::raft::frames::FrameBuilder) -> usize { <quire::raft::frames::FrameBuilder>::body_bytes(a0) }
fn f2784(a0: quire::raft::frames::FrameBuilder) -> quire::raft::frames::Frame { <quire::raft::frames::FrameBuilder>::finish(a0) }
fn f2785() where quire::raft::frames::FrameBuilder: Send + Sync {}
use quire::raft::frames::Frame as _;
fn f2787<'s>(a0: &'s quire::raft::frames::Frame) -> usize { <quire::raft::frames::Frame>::bytes(a0) }
fn f2788<'s>(a0: &'s quire::raft::frames::Frame) -> Vec<u8> { <quire::raft::frames::Frame>::to_bytes(a0) }
fn f2789() where quire::raft::frames::Frame: Clone + std::fmt::Debug {}
fn f2790() where quire::raft::frames::Frame: Send + Sync {}
use quire::raft::frames::FrameQueue as _;
fn f2792<'s>(a0: &'s mut quire::raft::frames::FrameQueue, a1: quire::raft::frames::Frame) { <quire::raft::frames::FrameQueue>::push(a0, a1) }
fn f2793() where quire::raft::frames::FrameQueue: bytes::Buf {}
fn f2794() where quire::raft::frames::FrameQueue: std::fmt::Debug + Default {}
fn f2795() where quire::raft::frames::FrameQueue: Send + Sync {}
use quire::raft::frames::Standing as _;
fn f2797() { let _: quire::raft::frames::Standing = quire::raft::frames::Standing::Unknown {  }; }
fn f2798() { let _: quire::raft::frames::Standing = quire::raft::frames::Standing::Votes {  }; }
fn f2799() { let _: quire::raft::frames::Standing = quire::raft::frames::Standing::DoesNotVote {  }; }
fn f2800(it: quire::raft::frames::Standing) { use quire::raft::frames::Standing as E; match it { E::Unknown { .. } | E::Votes { .. } | E::DoesNotVote { .. } => {} } }
fn f2801() where quire::raft::frames::Standing: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2802() where quire::raft::frames::Standing: Send + Sync {}
use quire::raft::frames::Hello as _;
fn f2804(it: quire::raft::frames::Hello) { let _: &u32 = &it.version; }
fn f2805(it: quire::raft::frames::Hello) { let _: &u64 = &it.cluster; }
fn f2806(it: quire::raft::frames::Hello) { let _: &u64 = &it.from; }
fn f2807(it: quire::raft::frames::Hello) { let _: &u64 = &it.to; }
fn f2808(it: quire::raft::frames::Hello) { let _: &u8 = &it.channel; }
fn f2809(it: quire::raft::frames::Hello) { let _: &quire::raft::frames::Standing = &it.standing; }
fn f2811<'s>(a0: &'s quire::raft::frames::Hello) -> quire::raft::frames::Frame { <quire::raft::frames::Hello>::encode(a0) }
fn f2813<'s>(a0: &'s quire::raft::frames::Hello) -> Option<quire::raft::frames::Channel> { <quire::raft::frames::Hello>::channel(a0) }
fn f2814() where quire::raft::frames::Hello: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2815() where quire::raft::frames::Hello: Send + Sync {}
use quire::raft::frames::Admission as _;
fn f2819(it: quire::raft::frames::Admission) { use quire::raft::frames::Admission as E; match it { E::Admitted { .. } | E::Refused { .. } => {} } }
fn f2820<'s>(a0: &'s quire::raft::frames::Admission) -> quire::raft::frames::Frame { <quire::raft::frames::Admission>::encode(a0) }
fn f2822() where quire::raft::frames::Admission: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2823() where quire::raft::frames::Admission: Send + Sync {}
use quire::raft::machine::Machine as _;
fn f2850<'s>(a0: &'s quire::raft::machine::Machine) { <quire::raft::machine::Machine>::open_views(a0) }
fn f2854() where quire::raft::machine::Machine: Clone {}
fn f2855() where quire::raft::machine::Machine: Send + Sync {}
use quire::raft::machine::purge as _;
fn f2857(a0: &quire::log::Log, a1: quire::log::LogId) -> std::io::Result<()> { quire::raft::machine::purge(a0, a1) }
use quire::raft::machine::applied_members as _;
fn f2859(a0: &quire::pages::Catalog) -> Vec<quire::base::MemberInfo> { quire::raft::machine::applied_members(a0) }
use quire::raft::membership::encode_membership as _;
use quire::raft::membership::decode_membership as _;
use quire::raft::membership::put_stored_membership as _;
use quire::raft::membership::read_stored_membership as _;
use quire::raft::membership::Members as _;
fn f2869(it: quire::raft::membership::Members) { let _: &std::collections::BTreeMap<quire::base::NodeId, String> = &it.addresses; }
fn f2870(it: quire::raft::membership::Members) { let _: &Vec<std::collections::BTreeSet<quire::base::NodeId>> = &it.voters; }
fn f2871(it: quire::raft::membership::Members) { let quire::raft::membership::Members { addresses: _, voters: _ } = it; }
fn f2874(a0: quire::base::NodeId, a1: &str) -> quire::raft::membership::Members { <quire::raft::membership::Members>::alone(a0, a1) }
fn f2875<'s>(a0: &'s quire::raft::membership::Members) -> Option<bytes::Bytes> { <quire::raft::membership::Members>::encode(a0) }
fn f2876<'s>(a0: &'s quire::raft::membership::Members, a1: &std::collections::BTreeSet<quire::base::NodeId>) -> bool { <quire::raft::membership::Members>::is_quorum(a0, a1) }
fn f2877() where quire::raft::membership::Members: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2878() where quire::raft::membership::Members: Send + Sync {}
use quire::raft::messages::encode_append as _;
use quire::raft::messages::put_entry as _;
fn f2882(a0: &mut impl bytes::BufMut, a1: &quire::log::Entry) { quire::raft::messages::put_entry(a0, a1) }
use quire::raft::messages::read_entry as _;
use quire::raft::messages::decode_append as _;
use quire::raft::messages::encode_appended as _;
use quire::raft::messages::decode_appended as _;
use quire::raft::messages::encode_request as _;
use quire::raft::messages::decode_request as _;
use quire::raft::messages::encode_answer as _;
use quire::raft::messages::decode_answer as _;
use quire::raft::messages::encode_vote_answer as _;
use quire::raft::messages::decode_vote_answer as _;
use quire::raft::messages::encode_transfer_answer as _;
use quire::raft::messages::decode_transfer_answer as _;
use quire::raft::runtime::seed_thread as _;
fn f2967(a0: u64) { quire::raft::runtime::seed_thread(a0) }
use quire::raft::runtime::Runtime as _;
fn f2969() where quire::raft::runtime::Runtime: std::fmt::Debug {}
fn f2971() where quire::raft::runtime::Runtime: Send + Sync {}
use quire::sqlite::connection::SqlError as _;
use quire::sqlite::connection::Column as _;
fn f3128<'a>(it: quire::sqlite::connection::Column<'a>) { let _: &&'a str = &it.name; }
fn f3129<'a>(it: quire::sqlite::connection::Column<'a>) { let _: &Option<&'a str> = &it.declared; }
fn f3130<'a>(it: quire::sqlite::connection::Column<'a>) { let quire::sqlite::connection::Column { name: _, declared: _ } = it; }
use quire::sqlite::connection::Columns as _;
use quire::sqlite::connection::RowSink as _;
use quire::sqlite::connection::Delivery as _;
use quire::sqlite::connection::Surplus as _;
use quire::sqlite::connection::Ran as _;
use quire::sqlite::connection::Described as _;
fn f3138(it: quire::sqlite::connection::Described) { let _: &bool = &it.readonly; }
fn f3139(it: quire::sqlite::connection::Described) { let _: &bool = &it.explain; }
fn f3140(it: quire::sqlite::connection::Described) { let _: &usize = &it.parameters; }
fn f3141(it: quire::sqlite::connection::Described) { let _: &usize = &it.columns; }
fn f3142(it: quire::sqlite::connection::Described) { let _: &bool = &it.needs_own_connection; }
fn f3143(it: quire::sqlite::connection::Described) { let quire::sqlite::connection::Described { readonly: _, explain: _, parameters: _, columns: _, needs_own_connection: _ } = it; }
fn f3144() where quire::sqlite::connection::Described: Clone + std::fmt::Debug + Default {}
fn f3145() where quire::sqlite::connection::Described: Send + Sync {}
use quire::sqlite::connection::ConnectionOptions as _;
use quire::sqlite::connection::Counters as _;
fn f3148(it: quire::sqlite::connection::Counters) { let _: &i64 = &it.last_insert_rowid; }
fn f3149(it: quire::sqlite::connection::Counters) { let _: &u64 = &it.changes; }
fn f3150(it: quire::sqlite::connection::Counters) { let _: &u64 = &it.total_changes; }
fn f3151(it: quire::sqlite::connection::Counters) { let quire::sqlite::connection::Counters { last_insert_rowid: _, changes: _, total_changes: _ } = it; }
fn f3152() where quire::sqlite::connection::Counters: Clone + Copy + std::fmt::Debug + Default {}
fn f3153() where quire::sqlite::connection::Counters: Send + Sync {}
use quire::sqlite::connection::Connection as _;
use quire::sqlite::connection::Request as _;
use quire::sqlite::connection::Retention as _;
use quire::wire::code::NONE as _;
fn f3200() { let _: &u64 = &quire::wire::code::NONE; }
use quire::wire::code::ERROR as _;
fn f3202() { let _: &u64 = &quire::wire::code::ERROR; }
use quire::wire::code::BUSY as _;
fn f3204() { let _: &u64 = &quire::wire::code::BUSY; }
use quire::wire::code::BUSY_SNAPSHOT as _;
fn f3206() { let _: &u64 = &quire::wire::code::BUSY_SNAPSHOT; }
use quire::wire::code::INTERRUPT as _;
fn f3208() { let _: &u64 = &quire::wire::code::INTERRUPT; }
use quire::wire::code::IOERR as _;
fn f3210() { let _: &u64 = &quire::wire::code::IOERR; }
use quire::wire::code::CORRUPT as _;
fn f3212() { let _: &u64 = &quire::wire::code::CORRUPT; }
use quire::wire::code::NOTFOUND as _;
fn f3214() { let _: &u64 = &quire::wire::code::NOTFOUND; }
use quire::wire::code::PROTOCOL as _;
fn f3216() { let _: &u64 = &quire::wire::code::PROTOCOL; }
use quire::wire::code::TOOBIG as _;
fn f3218() { let _: &u64 = &quire::wire::code::TOOBIG; }
use quire::wire::code::AUTH as _;
fn f3220() { let _: &u64 = &quire::wire::code::AUTH; }
use quire::wire::code::DUMP_NOTFOUND as _;
fn f3222() { let _: &u64 = &quire::wire::code::DUMP_NOTFOUND; }
use quire::wire::code::PARSE as _;
fn f3224() { let _: &u64 = &quire::wire::code::PARSE; }
use quire::wire::code::REQUEST_FORGOTTEN as _;
fn f3226() { let _: &u64 = &quire::wire::code::REQUEST_FORGOTTEN; }
use quire::wire::code::NOT_LEADER as _;
fn f3228() { let _: &u64 = &quire::wire::code::NOT_LEADER; }
use quire::wire::code::LEADERSHIP_LOST as _;
fn f3230() { let _: &u64 = &quire::wire::code::LEADERSHIP_LOST; }
use quire::wire::code::NOT_LEADER_OLD as _;
fn f3232() { let _: &u64 = &quire::wire::code::NOT_LEADER_OLD; }
use quire::wire::code::LEADERSHIP_LOST_OLD as _;
fn f3234() { let _: &u64 = &quire::wire::code::LEADERSHIP_LOST_OLD; }
use quire::wire::code::NOT_LEADER_TEXT as _;
fn f3236() { let _: &&str = &quire::wire::code::NOT_LEADER_TEXT; }
use quire::wire::code::LEADERSHIP_LOST_TEXT as _;
fn f3238() { let _: &&str = &quire::wire::code::LEADERSHIP_LOST_TEXT; }
use quire::wire::code::NO_CLIENTS as _;
fn f3240() { let _: &&str = &quire::wire::code::NO_CLIENTS; }
use quire::wire::code::NO_DATABASE as _;
fn f3242() { let _: &&str = &quire::wire::code::NO_DATABASE; }
use quire::wire::code::NO_STATEMENT as _;
fn f3244() { let _: &&str = &quire::wire::code::NO_STATEMENT; }
use quire::wire::code::ALREADY_OPEN as _;
fn f3246() { let _: &&str = &quire::wire::code::ALREADY_OPEN; }
use quire::wire::code::LOCKED as _;
fn f3248() { let _: &&str = &quire::wire::code::LOCKED; }
use quire::wire::code::MEMBERSHIP_BUSY as _;
fn f3250() { let _: &&str = &quire::wire::code::MEMBERSHIP_BUSY; }
use quire::wire::code::BIND_PARAMETERS as _;
fn f3252() { let _: &&str = &quire::wire::code::BIND_PARAMETERS; }
use quire::wire::code::NONEMPTY_TAIL as _;
fn f3254() { let _: &&str = &quire::wire::code::NONEMPTY_TAIL; }
use quire::wire::code::ROWS_YIELDED as _;
fn f3256() { let _: &&str = &quire::wire::code::ROWS_YIELDED; }
use quire::wire::code::EMPTY_STATEMENT as _;
fn f3258() { let _: &&str = &quire::wire::code::EMPTY_STATEMENT; }
use quire::wire::code::EXEC_FAILED as _;
fn f3260() { let _: &&str = &quire::wire::code::EXEC_FAILED; }
use quire::wire::code::INTERRUPTED as _;
fn f3262() { let _: &&str = &quire::wire::code::INTERRUPTED; }
use quire::wire::code::BAD_FORMAT as _;
fn f3264() { let _: &&str = &quire::wire::code::BAD_FORMAT; }
use quire::wire::code::BAD_CLUSTER_FORMAT as _;
fn f3266() { let _: &&str = &quire::wire::code::BAD_CLUSTER_FORMAT; }
use quire::wire::code::UNKNOWN_REQUEST as _;
fn f3268() { let _: &&str = &quire::wire::code::UNKNOWN_REQUEST; }
use quire::wire::code::UNKNOWN_SCHEMA as _;
fn f3270() { let _: &&str = &quire::wire::code::UNKNOWN_SCHEMA; }
use quire::wire::code::NO_SUCH_DATABASE as _;
fn f3272() { let _: &&str = &quire::wire::code::NO_SUCH_DATABASE; }
use quire::wire::code::INVALID_NAME as _;
fn f3274() { let _: &&str = &quire::wire::code::INVALID_NAME; }
use quire::wire::code::TOO_BIG_TEXT as _;
fn f3276() { let _: &&str = &quire::wire::code::TOO_BIG_TEXT; }
use quire::wire::error::Answer as _;
use quire::wire::error::WireError as _;
use quire::wire::files::FILES_BYTES_MAX as _;
fn f3280() { let _: &u64 = &quire::wire::files::FILES_BYTES_MAX; }
use quire::wire::files::put_files_head as _;
fn f3282(a0: &mut bytes::BytesMut, a1: &[(&[u8], u64)]) -> Result<(), quire::wire::WireError> { quire::wire::files::put_files_head(a0, a1) }
use quire::wire::files::put_file_head as _;
fn f3284(a0: &mut bytes::BytesMut, a1: &[u8], a2: u64) { quire::wire::files::put_file_head(a0, a1, a2) }
use quire::wire::files::FilesPiece as _;
use quire::wire::files::FilesDecoder as _;
use quire::wire::frame::Header as _;
use quire::wire::frame::Frame as _;
use quire::wire::frame::FrameDecoder as _;
use quire::wire::request::kind as _;
use quire::wire::request::HELLO_FOLLOWER_READS as _;
fn f3292() { let _: &u64 = &quire::wire::request::HELLO_FOLLOWER_READS; }
use quire::wire::request::DIGEST_DEEP as _;
fn f3294() { let _: &u64 = &quire::wire::request::DIGEST_DEEP; }
use quire::wire::request::ReadLevel as _;
use quire::wire::request::Request as _;
use quire::wire::request::Role as _;
use quire::wire::response::kind as _;
use quire::wire::response::DIGEST_HEALTHY as _;
fn f3300() { let _: &u64 = &quire::wire::response::DIGEST_HEALTHY; }
use quire::wire::response::DIGEST_DAMAGED as _;
fn f3302() { let _: &u64 = &quire::wire::response::DIGEST_DAMAGED; }
use quire::wire::response::Dialect as _;
use quire::wire::response::NodeInfo as _;
use quire::wire::response::File as _;
use quire::wire::response::Digest as _;
use quire::wire::response::NEVER_MS as _;
fn f3308() { let _: &u64 = &quire::wire::response::NEVER_MS; }
use quire::wire::response::StatusMember as _;
use quire::wire::response::Status as _;
use quire::wire::response::Response as _;
use quire::wire::rows::End as _;
use quire::wire::rows::Batch as _;
use quire::wire::rows::RowsEncoder as _;
use quire::wire::rows::Step as _;
use quire::wire::rows::RowsDecoder as _;
use quire::wire::schema::SchemaNode as _;
use quire::wire::schema::SchemaStatus as _;
use quire::wire::value::Text as _;
use quire::wire::value::Value as _;
use quire::wire::value::ValueRef as _;
use quire::wire::value::Declared as _;
use quire::wire::value::BadParameter as _;
use quire::wire::value::Params as _;
use quire::wire::value::ParamsIter as _;
fn f3326<'o, 's>(a0: &'s quire::wire::value::ParamsIter<'o>) -> usize { <quire::wire::value::ParamsIter<'o>>::left(a0) }
use quire::raft::frames::kind::HELLO as _;
fn f3328() { let _: &u8 = &quire::raft::frames::kind::HELLO; }
use quire::raft::frames::kind::ADMITTED as _;
fn f3330() { let _: &u8 = &quire::raft::frames::kind::ADMITTED; }
use quire::raft::frames::kind::REFUSED as _;
fn f3332() { let _: &u8 = &quire::raft::frames::kind::REFUSED; }
use quire::raft::frames::kind::APPEND as _;
fn f3334() { let _: &u8 = &quire::raft::frames::kind::APPEND; }
use quire::raft::frames::kind::APPENDED as _;
fn f3336() { let _: &u8 = &quire::raft::frames::kind::APPENDED; }
use quire::raft::frames::kind::REQUEST as _;
fn f3338() { let _: &u8 = &quire::raft::frames::kind::REQUEST; }
use quire::raft::frames::kind::ANSWER as _;
fn f3340() { let _: &u8 = &quire::raft::frames::kind::ANSWER; }
use quire::raft::frames::kind::OFFER as _;
fn f3342() { let _: &u8 = &quire::raft::frames::kind::OFFER; }
use quire::raft::frames::kind::HASHES as _;
fn f3344() { let _: &u8 = &quire::raft::frames::kind::HASHES; }
use quire::raft::frames::kind::MISSING as _;
fn f3346() { let _: &u8 = &quire::raft::frames::kind::MISSING; }
use quire::raft::frames::kind::PAGES as _;
fn f3348() { let _: &u8 = &quire::raft::frames::kind::PAGES; }
use quire::raft::frames::kind::TAKEN as _;
fn f3350() { let _: &u8 = &quire::raft::frames::kind::TAKEN; }
use quire::raft::frames::kind::END as _;
fn f3352() { let _: &u8 = &quire::raft::frames::kind::END; }
use quire::raft::frames::kind::INSTALLED as _;
fn f3354() { let _: &u8 = &quire::raft::frames::kind::INSTALLED; }
use quire::raft::frames::kind::FAILED as _;
fn f3356() { let _: &u8 = &quire::raft::frames::kind::FAILED; }
use quire::raft::frames::kind::DATABASE as _;
fn f3358() { let _: &u8 = &quire::raft::frames::kind::DATABASE; }
use quire::raft::frames::kind::ALIVE as _;
fn f3360() { let _: &u8 = &quire::raft::frames::kind::ALIVE; }
use quire::wire::request::kind::LEADER as _;
fn f3362() { let _: &u8 = &quire::wire::request::kind::LEADER; }
use quire::wire::request::kind::CLIENT as _;
fn f3364() { let _: &u8 = &quire::wire::request::kind::CLIENT; }
use quire::wire::request::kind::OPEN as _;
fn f3366() { let _: &u8 = &quire::wire::request::kind::OPEN; }
use quire::wire::request::kind::PREPARE as _;
fn f3368() { let _: &u8 = &quire::wire::request::kind::PREPARE; }
use quire::wire::request::kind::EXEC as _;
fn f3370() { let _: &u8 = &quire::wire::request::kind::EXEC; }
use quire::wire::request::kind::QUERY as _;
fn f3372() { let _: &u8 = &quire::wire::request::kind::QUERY; }
use quire::wire::request::kind::FINALIZE as _;
fn f3374() { let _: &u8 = &quire::wire::request::kind::FINALIZE; }
use quire::wire::request::kind::EXEC_SQL as _;
fn f3376() { let _: &u8 = &quire::wire::request::kind::EXEC_SQL; }
use quire::wire::request::kind::QUERY_SQL as _;
fn f3378() { let _: &u8 = &quire::wire::request::kind::QUERY_SQL; }
use quire::wire::request::kind::INTERRUPT as _;
fn f3380() { let _: &u8 = &quire::wire::request::kind::INTERRUPT; }
use quire::wire::request::kind::CONNECT as _;
fn f3382() { let _: &u8 = &quire::wire::request::kind::CONNECT; }
use quire::wire::request::kind::ADD as _;
fn f3384() { let _: &u8 = &quire::wire::request::kind::ADD; }
use quire::wire::request::kind::ASSIGN as _;
fn f3386() { let _: &u8 = &quire::wire::request::kind::ASSIGN; }
use quire::wire::request::kind::REMOVE as _;
fn f3388() { let _: &u8 = &quire::wire::request::kind::REMOVE; }
use quire::wire::request::kind::DUMP as _;
fn f3390() { let _: &u8 = &quire::wire::request::kind::DUMP; }
use quire::wire::request::kind::CLUSTER as _;
fn f3392() { let _: &u8 = &quire::wire::request::kind::CLUSTER; }
use quire::wire::request::kind::TRANSFER as _;
fn f3394() { let _: &u8 = &quire::wire::request::kind::TRANSFER; }
use quire::wire::request::kind::DESCRIBE as _;
fn f3396() { let _: &u8 = &quire::wire::request::kind::DESCRIBE; }
use quire::wire::request::kind::WEIGHT as _;
fn f3398() { let _: &u8 = &quire::wire::request::kind::WEIGHT; }
use quire::wire::request::kind::HELLO as _;
fn f3400() { let _: &u8 = &quire::wire::request::kind::HELLO; }
use quire::wire::request::kind::READ_LEVEL as _;
fn f3402() { let _: &u8 = &quire::wire::request::kind::READ_LEVEL; }
use quire::wire::request::kind::DIGEST as _;
fn f3404() { let _: &u8 = &quire::wire::request::kind::DIGEST; }
use quire::wire::request::kind::DATABASES as _;
fn f3406() { let _: &u8 = &quire::wire::request::kind::DATABASES; }
use quire::wire::request::kind::CHECKPOINT as _;
fn f3408() { let _: &u8 = &quire::wire::request::kind::CHECKPOINT; }
use quire::wire::request::kind::STATUS as _;
fn f3410() { let _: &u8 = &quire::wire::request::kind::STATUS; }
use quire::wire::request::kind::REQUEST_ID as _;
fn f3412() { let _: &u8 = &quire::wire::request::kind::REQUEST_ID; }
use quire::wire::request::kind::OUTCOME as _;
fn f3414() { let _: &u8 = &quire::wire::request::kind::OUTCOME; }
use quire::wire::request::kind::SCHEMA as _;
fn f3416() { let _: &u8 = &quire::wire::request::kind::SCHEMA; }
use quire::wire::response::kind::FAILURE as _;
fn f3418() { let _: &u8 = &quire::wire::response::kind::FAILURE; }
use quire::wire::response::kind::NODE as _;
fn f3420() { let _: &u8 = &quire::wire::response::kind::NODE; }
use quire::wire::response::kind::WELCOME as _;
fn f3422() { let _: &u8 = &quire::wire::response::kind::WELCOME; }
use quire::wire::response::kind::NODES as _;
fn f3424() { let _: &u8 = &quire::wire::response::kind::NODES; }
use quire::wire::response::kind::DB as _;
fn f3426() { let _: &u8 = &quire::wire::response::kind::DB; }
use quire::wire::response::kind::STMT as _;
fn f3428() { let _: &u8 = &quire::wire::response::kind::STMT; }
use quire::wire::response::kind::RESULT as _;
fn f3430() { let _: &u8 = &quire::wire::response::kind::RESULT; }
use quire::wire::response::kind::ROWS as _;
fn f3432() { let _: &u8 = &quire::wire::response::kind::ROWS; }
use quire::wire::response::kind::EMPTY as _;
fn f3434() { let _: &u8 = &quire::wire::response::kind::EMPTY; }
use quire::wire::response::kind::FILES as _;
fn f3436() { let _: &u8 = &quire::wire::response::kind::FILES; }
use quire::wire::response::kind::METADATA as _;
fn f3438() { let _: &u8 = &quire::wire::response::kind::METADATA; }
use quire::wire::response::kind::HELLO_OK as _;
fn f3440() { let _: &u8 = &quire::wire::response::kind::HELLO_OK; }
use quire::wire::response::kind::DIGEST_OK as _;
fn f3442() { let _: &u8 = &quire::wire::response::kind::DIGEST_OK; }
use quire::wire::response::kind::DATABASES_OK as _;
fn f3444() { let _: &u8 = &quire::wire::response::kind::DATABASES_OK; }
use quire::wire::response::kind::STATUS_OK as _;
fn f3446() { let _: &u8 = &quire::wire::response::kind::STATUS_OK; }
use quire::wire::response::kind::SCHEMA_OK as _;
fn f3448() { let _: &u8 = &quire::wire::response::kind::SCHEMA_OK; }
use quire::wire::response::kind::ALREADY_EXECUTED as _;
fn f3450() { let _: &u8 = &quire::wire::response::kind::ALREADY_EXECUTED; }
