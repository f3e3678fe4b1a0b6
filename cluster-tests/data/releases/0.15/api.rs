use quire_client::params as _;
use quire_client::named_params as _;
use quire_backup::archive as _;
use quire_backup::destination as _;
use quire_backup::encryption as _;
use quire_backup::history as _;
use quire_backup::owner as _;
use quire_backup::retention as _;
use quire_backup::stream as _;
use quire_backup::BackupReader as _;
async fn f10(a0: &quire_backup::Place) -> anyhow::Result<quire_backup::BackupReader> { <quire_backup::BackupReader>::open(a0).await }
async fn f11(a0: &quire_backup::Place, a1: &quire_backup::encryption::Identities) -> anyhow::Result<quire_backup::BackupReader> { <quire_backup::BackupReader>::open_with(a0, a1).await }
fn f12<'s>(a0: &'s quire_backup::BackupReader) -> &'s quire_backup::Header { <quire_backup::BackupReader>::header(a0) }
async fn f13<'s>(a0: &'s mut quire_backup::BackupReader) -> anyhow::Result<Option<bytes::Bytes>> { <quire_backup::BackupReader>::next(a0).await }
async fn f14(a0: quire_backup::BackupReader) -> anyhow::Result<u64> { <quire_backup::BackupReader>::verify(a0).await }
fn f15() where quire_backup::BackupReader: Send + Sync {}
use quire_backup::is_sound as _;
fn f17(a0: &quire_backup::Place) -> futures::future::BoxFuture<'_, anyhow::Result<bool>> { quire_backup::is_sound(a0) }
use quire_backup::write as _;
async fn f19(a0: &quire_backup::Place, a1: &quire_backup::Header, a2: impl futures::Stream<Item = anyhow::Result<bytes::Bytes>>) -> anyhow::Result<u64> { quire_backup::write(a0, a1, a2).await }
use quire_backup::write_to as _;
use quire_backup::Header as _;
fn f23(it: quire_backup::Header) { let _: &String = &it.database; }
fn f24(it: quire_backup::Header) { let _: &String = &it.taken; }
fn f25(it: quire_backup::Header) { let _: &u64 = &it.version; }
fn f26(it: quire_backup::Header) { let _: &u32 = &it.page_size; }
fn f27(it: quire_backup::Header) { let _: &u32 = &it.pages; }
fn f28(it: quire_backup::Header) { let _: &u128 = &it.digest; }
fn f29(it: quire_backup::Header) { let _: &Option<String> = &it.cluster; }
fn f30(it: quire_backup::Header) { let _: &Option<String> = &it.schedule; }
fn f31(a0: &str, a1: std::time::Duration, a2: u64, a3: (u32, u32), a4: u128) -> quire_backup::Header { <quire_backup::Header>::new(a0, a1, a2, a3, a4) }
fn f32<'s>(a0: &'s quire_backup::Header) -> u64 { <quire_backup::Header>::bytes(a0) }
fn f33<'s>(a0: &'s quire_backup::Header) -> &'s str { <quire_backup::Header>::cluster_or_unnamed(a0) }
fn f34() where quire_backup::Header: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f35() where quire_backup::Header: Send + Sync {}
use quire_backup::MAGIC as _;
fn f37() { let _: &[u8 ; 4] = &quire_backup::MAGIC; }
use quire_backup::Place as _;
fn f39(a0: std::path::PathBuf) { let _: quire_backup::Place = quire_backup::Place::Local { 0: a0 }; }
fn f40(a0: std::sync::Arc<dyn object_store::ObjectStore>, a1: String, a2: object_store::path::Path) { let _: quire_backup::Place = quire_backup::Place::Bucket { store: a0, bucket: a1, key: a2 }; }
fn f41(it: quire_backup::Place) { use quire_backup::Place as E; match it { E::Local { .. } | E::Bucket { .. } => {} } }
fn f42() where quire_backup::Place: std::fmt::Display {}
fn f43(a0: &str) -> futures::future::BoxFuture<'_, anyhow::Result<quire_backup::Place>> { <quire_backup::Place>::parse(a0) }
fn f44<'s>(a0: &'s quire_backup::Place, a1: &str) -> quire_backup::Place { <quire_backup::Place>::join(a0, a1) }
async fn f45<'s>(a0: &'s quire_backup::Place) -> anyhow::Result<Option<u64>> { <quire_backup::Place>::size(a0).await }
fn f46() where quire_backup::Place: Clone {}
fn f47() where quire_backup::Place: Send + Sync {}
use quire_backup::PlaceError as _;
fn f49() where quire_backup::PlaceError: std::fmt::Debug + std::error::Error {}
fn f50() where quire_backup::PlaceError: Send + Sync {}
use quire_backup::blocking as _;
async fn f52<T: Send + 'static>(a0: impl FnOnce () -> std::io::Result<T> + Send + 'static) -> std::io::Result<T> { quire_backup::blocking::<T>(a0).await }
use quire_base::address as _;
use quire_base::codec as _;
use quire_base::limits as _;
use quire_base::memory as _;
use quire_base::planted as _;
use quire_base::quorum as _;
use quire_base::sql as _;
use quire_base::sqlite_file as _;
use quire_base::threads as _;
use quire_base::wake_pipe as _;
use quire_base::wake_self as _;
use quire_base::Fate as _;
fn f65() { let _: quire_base::Fate = quire_base::Fate::RetryHere {  }; }
fn f66() { let _: quire_base::Fate = quire_base::Fate::RetryElsewhere {  }; }
fn f67() { let _: quire_base::Fate = quire_base::Fate::Reject {  }; }
fn f68() { let _: quire_base::Fate = quire_base::Fate::OutcomeUnknown {  }; }
fn f69() { let _: quire_base::Fate = quire_base::Fate::Fatal {  }; }
fn f70(it: quire_base::Fate) { use quire_base::Fate as E; match it { E::RetryHere { .. } | E::RetryElsewhere { .. } | E::Reject { .. } | E::OutcomeUnknown { .. } | E::Fatal { .. } => {} } }
fn f71() where quire_base::Fate: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f72() where quire_base::Fate: Send + Sync {}
use quire_base::Randomness as _;
fn f74<'s, X: quire_base::Randomness>(a0: &'s X) -> u64 { <X as quire_base::Randomness>::next_u64(a0) }
struct f75<X>(X); impl<X> quire_base::Randomness for f75<X> where Self: Send + Sync + 'static { fn next_u64 (&self) -> u64  { panic!() } }
use quire_base::SplitMix as _;
fn f77(a0: u64) -> quire_base::SplitMix { <quire_base::SplitMix>::new(a0) }
fn f78() -> quire_base::SplitMix { <quire_base::SplitMix>::from_system() }
fn f79() where quire_base::SplitMix: quire_base::Randomness {}
fn f80() where quire_base::SplitMix: Send + Sync {}
use quire_base::millis as _;
fn f82(a0: std::time::Duration) -> u64 { quire_base::millis(a0) }
use quire_base::NodeEnd as _;
fn f84<'s>(a0: &'s quire_base::NodeEnd, a1: &str) { <quire_base::NodeEnd>::fail(a0, a1) }
async fn f85(a0: quire_base::NodeEnd, a1: tokio::task::JoinHandle<()>) { <quire_base::NodeEnd>::join(a0, a1).await }
fn f86<'s>(a0: &'s quire_base::NodeEnd, a1: tokio::task::JoinHandle<()>) -> tokio::task::AbortHandle { <quire_base::NodeEnd>::watch(a0, a1) }
fn f87<'s>(a0: &'s quire_base::NodeEnd) { <quire_base::NodeEnd>::stop(a0) }
fn f88<'s>(a0: &'s quire_base::NodeEnd) -> bool { <quire_base::NodeEnd>::has_ended(a0) }
async fn f89<'s>(a0: &'s quire_base::NodeEnd) -> String { <quire_base::NodeEnd>::failure(a0).await }
fn f90() where quire_base::NodeEnd: Clone + Default {}
fn f91() where quire_base::NodeEnd: Send + Sync {}
use quire_base::Clock as _;
fn f93<'s, X: quire_base::Clock>(a0: &'s X) -> std::time::Duration { <X as quire_base::Clock>::monotonic(a0) }
fn f94<'s, X: quire_base::Clock>(a0: &'s X) -> std::time::Duration { <X as quire_base::Clock>::unix(a0) }
fn f95<'s, X: quire_base::Clock>(a0: &'s X) -> std::time::Duration { <X as quire_base::Clock>::asleep(a0) }
struct f96<X>(X); impl<X> quire_base::Clock for f96<X> where Self: Send + Sync + 'static { fn monotonic (&self) -> std::time::Duration  { panic!() } fn unix (&self) -> std::time::Duration  { panic!() } }
use quire_base::Env as _;
fn f98(it: quire_base::Env) { let _: &std::sync::Arc<dyn quire_base::Clock> = &it.clock; }
fn f99(it: quire_base::Env) { let _: &std::sync::Arc<dyn quire_base::Randomness> = &it.random; }
fn f100(it: quire_base::Env) { let _: &quire_base::Executor = &it.executor; }
fn f101(it: quire_base::Env) { let quire_base::Env { clock: _, random: _, executor: _ } = it; }
fn f102() -> quire_base::Env { <quire_base::Env>::real() }
fn f103() where quire_base::Env: Clone {}
fn f104() where quire_base::Env: Send + Sync {}
use quire_base::Executor as _;
fn f106() { let _: quire_base::Executor = quire_base::Executor::Threads {  }; }
fn f107() { let _: quire_base::Executor = quire_base::Executor::Inline {  }; }
fn f108(it: quire_base::Executor) { use quire_base::Executor as E; match it { E::Threads { .. } | E::Inline { .. } => {} } }
fn f109(a0: quire_base::Executor, a1: &str, a2: impl FnMut () + Send + 'static) -> std::io::Result<quire_base::Lane> { <quire_base::Executor>::lane(a0, a1, a2) }
fn f110(a0: quire_base::Executor, a1: &str) -> std::io::Result<quire_base::Worker> { <quire_base::Executor>::worker(a0, a1) }
async fn f111<T: Send + 'static>(a0: quire_base::Executor, a1: impl FnOnce () -> T + Send + 'static) -> Option<T> { <quire_base::Executor>::blocking::<T>(a0, a1).await }
fn f112() where quire_base::Executor: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f113() where quire_base::Executor: Send + Sync {}
use quire_base::Lane as _;
fn f115<'s>(a0: &'s quire_base::Lane) -> bool { <quire_base::Lane>::poke(a0) }
fn f116<'s>(a0: &'s quire_base::Lane) { <quire_base::Lane>::stop(a0) }
fn f117() where quire_base::Lane: Clone {}
fn f118() where quire_base::Lane: Send + Sync {}
use quire_base::Worker as _;
async fn f120<'s, T: Send + 'static>(a0: &'s quire_base::Worker, a1: impl FnOnce () -> T + Send + 'static) -> Option<T> { <quire_base::Worker>::run::<T>(a0, a1).await }
fn f121<'s>(a0: &'s quire_base::Worker) { <quire_base::Worker>::stop(a0) }
fn f122() where quire_base::Worker: Clone {}
fn f123() where quire_base::Worker: Send + Sync {}
use quire_base::spawn as _;
fn f125<T: Send + 'static>(a0: impl Future<Output = T> + Send + 'static) -> tokio::task::JoinHandle<T> { quire_base::spawn::<T>(a0) }
use quire_base::spawn_on as _;
fn f127<T: Send + 'static>(a0: &tokio::runtime::Handle, a1: impl Future<Output = T> + Send + 'static) -> tokio::task::JoinHandle<T> { quire_base::spawn_on::<T>(a0, a1) }
use quire_base::DatabaseId as _;
fn f129(it: quire_base::DatabaseId) { let _: u64 = it; }
use quire_base::DatabaseName as _;
fn f131(a0: quire_base::DatabaseId) -> quire_base::DatabaseName { <quire_base::DatabaseName>::hidden(a0) }
fn f132() -> quire_base::DatabaseName { <quire_base::DatabaseName>::system() }
fn f133<'s>(a0: &'s quire_base::DatabaseName) -> bool { <quire_base::DatabaseName>::is_hidden(a0) }
fn f134<'s>(a0: &'s quire_base::DatabaseName) -> &'s str { <quire_base::DatabaseName>::as_str(a0) }
fn f135() where quire_base::DatabaseName: std::fmt::Display {}
fn f136() where quire_base::DatabaseName: Clone + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f137() where quire_base::DatabaseName: Send + Sync {}
use quire_base::DeltaId as _;
fn f139(it: quire_base::DeltaId) { let _: &u64 = &it.term; }
fn f140(it: quire_base::DeltaId) { let _: &u64 = &it.sequence; }
fn f141(it: quire_base::DeltaId) { let quire_base::DeltaId { term: _, sequence: _ } = it; }
fn f142() { let _: quire_base::DeltaId = <quire_base::DeltaId>::NONE; }
fn f143() where quire_base::DeltaId: std::fmt::Display {}
fn f144() where quire_base::DeltaId: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f145() where quire_base::DeltaId: Send + Sync {}
use quire_base::MemberInfo as _;
fn f147(it: quire_base::MemberInfo) { let _: &quire_base::NodeId = &it.id; }
fn f148(it: quire_base::MemberInfo) { let _: &String = &it.address; }
fn f149(it: quire_base::MemberInfo) { let _: &quire_base::Role = &it.role; }
fn f150(it: quire_base::MemberInfo) { let quire_base::MemberInfo { id: _, address: _, role: _ } = it; }
fn f151<'s>(a0: &'s quire_base::MemberInfo) -> bool { <quire_base::MemberInfo>::votes(a0) }
fn f152() where quire_base::MemberInfo: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f153() where quire_base::MemberInfo: Send + Sync {}
use quire_base::NodeId as _;
fn f155(it: quire_base::NodeId) { let _: u64 = it; }
use quire_base::RequestId as _;
fn f157(it: quire_base::RequestId) { let _: &[u8 ; 16] = &it.0; }
fn f158(it: quire_base::RequestId) { let quire_base::RequestId { 0: _ } = it; }
fn f159() where quire_base::RequestId: std::fmt::Display {}
fn f160() where quire_base::RequestId: std::fmt::Debug {}
fn f161() where quire_base::RequestId: Clone + Copy + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f162() where quire_base::RequestId: Send + Sync {}
use quire_base::Role as _;
fn f164() { let _: quire_base::Role = quire_base::Role::Voter {  }; }
fn f165() { let _: quire_base::Role = quire_base::Role::Standby {  }; }
fn f166() { let _: quire_base::Role = quire_base::Role::Spare {  }; }
fn f167(it: quire_base::Role) { use quire_base::Role as E; match it { E::Voter { .. } | E::Standby { .. } | E::Spare { .. } => {} } }
fn f168(a0: quire_base::Role) -> u64 { <quire_base::Role>::code(a0) }
fn f169(a0: u64) -> Option<quire_base::Role> { <quire_base::Role>::from_code(a0) }
fn f170() where quire_base::Role: std::fmt::Display {}
fn f171() where quire_base::Role: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f172() where quire_base::Role: Send + Sync {}
use quire_base::Freshness as _;
fn f174(it: quire_base::Freshness) { let _: &quire_base::ReadLevel = &it.level; }
fn f175(it: quire_base::Freshness) { let _: &Option<std::time::Duration> = &it.staleness_max; }
fn f176(it: quire_base::Freshness) { let quire_base::Freshness { level: _, staleness_max: _ } = it; }
fn f177() where quire_base::Freshness: From<quire_base::ReadLevel> {}
fn f178() where quire_base::Freshness: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f179() where quire_base::Freshness: Send + Sync {}
use quire_base::ReadLevel as _;
fn f181() { let _: quire_base::ReadLevel = quire_base::ReadLevel::Linearizable {  }; }
fn f182() { let _: quire_base::ReadLevel = quire_base::ReadLevel::Lease {  }; }
fn f183() { let _: quire_base::ReadLevel = quire_base::ReadLevel::Local {  }; }
fn f184(it: quire_base::ReadLevel) { use quire_base::ReadLevel as E; match it { E::Linearizable { .. } | E::Lease { .. } | E::Local { .. } => {} } }
fn f185() { let _: [quire_base::ReadLevel ; 3] = <quire_base::ReadLevel>::ALL; }
fn f186(a0: quire_base::ReadLevel) -> u64 { <quire_base::ReadLevel>::code(a0) }
fn f187(a0: u64) -> Option<quire_base::ReadLevel> { <quire_base::ReadLevel>::from_code(a0) }
fn f188(a0: quire_base::ReadLevel) -> &'static str { <quire_base::ReadLevel>::name(a0) }
fn f189() where quire_base::ReadLevel: std::fmt::Display {}
fn f190() where quire_base::ReadLevel: std::str::FromStr {}
fn f191() where quire_base::ReadLevel: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f192() where quire_base::ReadLevel: Send + Sync {}
use quire_base::Memory as _;
fn f194(a0: u64) -> std::sync::Arc<quire_base::Memory> { <quire_base::Memory>::new(a0) }
fn f195<'s>(a0: &'s quire_base::Memory) -> u64 { <quire_base::Memory>::bytes_max(a0) }
fn f196<'s>(a0: &'s std::sync::Arc<quire_base::Memory>) -> std::sync::Arc<quire_base::memory::Account> { <quire_base::Memory>::open_account(a0) }
fn f197<'s>(a0: &'s quire_base::Memory) -> u64 { <quire_base::Memory>::used_bytes(a0) }
fn f198() where quire_base::Memory: std::fmt::Debug {}
fn f199() where quire_base::Memory: Send + Sync {}
use quire_base::Permission as _;
fn f201() { let _: quire_base::Permission = quire_base::Permission::Read {  }; }
fn f202() { let _: quire_base::Permission = quire_base::Permission::Write {  }; }
fn f203() { let _: quire_base::Permission = quire_base::Permission::Schema {  }; }
fn f204() { let _: quire_base::Permission = quire_base::Permission::Admin {  }; }
fn f205() { let _: quire_base::Permission = quire_base::Permission::Node {  }; }
fn f206(it: quire_base::Permission) { use quire_base::Permission as E; match it { E::Read { .. } | E::Write { .. } | E::Schema { .. } | E::Admin { .. } | E::Node { .. } => {} } }
fn f207() { let _: [quire_base::Permission ; 4] = <quire_base::Permission>::ROLES; }
fn f208(a0: quire_base::Permission) -> &'static str { <quire_base::Permission>::name(a0) }
fn f209() where quire_base::Permission: std::fmt::Display {}
fn f210() where quire_base::Permission: std::str::FromStr {}
fn f211() where quire_base::Permission: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord {}
fn f212() where quire_base::Permission: Send + Sync {}
use quire_client::blocking as _;
use quire_client::store as _;
use quire_client::wire as _;
use quire_client::Client as _;
async fn f217<'s>(a0: &'s quire_client::Client, a1: &str) -> Result<(), quire_client::DriverError> { <quire_client::Client>::create_database(a0, a1).await }
async fn f218<'s>(a0: &'s quire_client::Client, a1: &str, a2: &str) -> Result<(), quire_client::DriverError> { <quire_client::Client>::rename_database(a0, a1, a2).await }
async fn f219<'s>(a0: &'s quire_client::Client, a1: &str) -> Result<(), quire_client::DriverError> { <quire_client::Client>::drop_database(a0, a1).await }
async fn f220<'s>(a0: &'s quire_client::Client, a1: quire_client::ImportTarget) -> Result<quire_client::Import, quire_client::DriverError> { <quire_client::Client>::import(a0, a1).await }
async fn f221<'s>(a0: &'s quire_client::Client, a1: quire_client::Schedule) -> Result<(), quire_client::DriverError> { <quire_client::Client>::add_schedule(a0, a1).await }
async fn f222<'s>(a0: &'s quire_client::Client, a1: &str, a2: &str) -> Result<(), quire_client::DriverError> { <quire_client::Client>::remove_schedule(a0, a1, a2).await }
async fn f223<'s>(a0: &'s quire_client::Client) -> Result<Vec<quire_client::ScheduleStatus>, quire_client::DriverError> { <quire_client::Client>::schedules(a0).await }
async fn f224<'s>(a0: &'s quire_client::Client, a1: &str) -> Result<quire_client::Dump, quire_client::DriverError> { <quire_client::Client>::dump(a0, a1).await }
async fn f225<'s>(a0: &'s quire_client::Client, a1: &str) -> Result<(quire_client::Dump, quire_client::Digest), quire_client::DriverError> { <quire_client::Client>::backup(a0, a1).await }
fn f226<'s>(a0: &'s quire_client::Client) -> quire_client::RequestId { <quire_client::Client>::request_id(a0) }
fn f227<A: Into<String>>(a0: impl IntoIterator<Item = A>, a1: quire_client::Options) -> Result<quire_client::Client, quire_client::DriverError> { <quire_client::Client>::new::<A>(a0, a1) }
fn f228(a0: std::sync::Arc<dyn quire_client::ServerStore>, a1: quire_client::Options) -> quire_client::Client { <quire_client::Client>::with_store(a0, a1) }
fn f229<'s>(a0: &'s quire_client::Client, a1: &str) -> Result<quire_client::Client, quire_client::DriverError> { <quire_client::Client>::at(a0, a1) }
async fn f230<'s>(a0: &'s quire_client::Client, a1: std::time::Duration) -> bool { <quire_client::Client>::close(a0, a1).await }
fn f232<'s>(a0: &'s quire_client::Client, a1: &str) -> quire_client::Database { <quire_client::Client>::database(a0, a1) }
async fn f233<'s>(a0: &'s quire_client::Client) -> Result<quire_client::Leader, quire_client::DriverError> { <quire_client::Client>::leader(a0).await }
async fn f234<'s>(a0: &'s quire_client::Client) -> Result<Vec<quire_client::NodeInfo>, quire_client::DriverError> { <quire_client::Client>::cluster(a0).await }
async fn f235<'s>(a0: &'s quire_client::Client) -> Result<(), quire_client::DriverError> { <quire_client::Client>::ping(a0).await }
async fn f236<'s>(a0: &'s quire_client::Client, a1: u64, a2: &str) -> Result<(), quire_client::DriverError> { <quire_client::Client>::add(a0, a1, a2).await }
async fn f237<'s>(a0: &'s quire_client::Client, a1: u64, a2: quire_base::Role) -> Result<(), quire_client::DriverError> { <quire_client::Client>::assign(a0, a1, a2).await }
async fn f238<'s>(a0: &'s quire_client::Client, a1: u64) -> Result<(), quire_client::DriverError> { <quire_client::Client>::remove(a0, a1).await }
async fn f239<'s>(a0: &'s quire_client::Client, a1: u64, a2: Option<u64>) -> Result<(), quire_client::DriverError> { <quire_client::Client>::replace(a0, a1, a2).await }
async fn f240<'s>(a0: &'s quire_client::Client, a1: Option<u64>) -> Result<(), quire_client::DriverError> { <quire_client::Client>::transfer(a0, a1).await }
async fn f241<'s>(a0: &'s quire_client::Client) -> Result<quire_client::Description, quire_client::DriverError> { <quire_client::Client>::describe(a0).await }
async fn f242<'s>(a0: &'s quire_client::Client, a1: u64) -> Result<(), quire_client::DriverError> { <quire_client::Client>::set_weight(a0, a1).await }
async fn f243<'s>(a0: &'s quire_client::Client, a1: &str, a2: bool) -> Result<quire_client::Digest, quire_client::DriverError> { <quire_client::Client>::digest(a0, a1, a2).await }
async fn f244<'s>(a0: &'s quire_client::Client) -> Result<Vec<String>, quire_client::DriverError> { <quire_client::Client>::databases(a0).await }
async fn f245<'s>(a0: &'s quire_client::Client, a1: &str) -> Result<(), quire_client::DriverError> { <quire_client::Client>::checkpoint(a0, a1).await }
async fn f246<'s>(a0: &'s quire_client::Client) -> Result<quire_client::Status, quire_client::DriverError> { <quire_client::Client>::status(a0).await }
async fn f247<'s>(a0: &'s quire_client::Client) -> Result<quire_client::SchemaStatus, quire_client::DriverError> { <quire_client::Client>::schema(a0).await }
async fn f248<'s>(a0: &'s quire_client::Client) -> Result<quire_client::Sessions, quire_client::DriverError> { <quire_client::Client>::sessions(a0).await }
async fn f249<'s>(a0: &'s quire_client::Client, a1: u64) -> Result<u64, quire_client::DriverError> { <quire_client::Client>::end_session(a0, a1).await }
async fn f250<'s>(a0: &'s quire_client::Client, a1: quire_client::wire::Request) -> Result<quire_client::wire::Response, quire_client::DriverError> { <quire_client::Client>::request(a0, a1).await }
fn f251() where quire_client::Client: Clone {}
fn f252() where quire_client::Client: Send + Sync {}
use quire_client::Leader as _;
fn f254(it: quire_client::Leader) { let _: &u64 = &it.id; }
fn f255(it: quire_client::Leader) { let _: &String = &it.address; }
fn f256(it: quire_client::Leader) { let quire_client::Leader { id: _, address: _ } = it; }
fn f257() where quire_client::Leader: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f258() where quire_client::Leader: Send + Sync {}
use quire_client::Description as _;
fn f260(it: quire_client::Description) { let _: &u64 = &it.failure_domain; }
fn f261(it: quire_client::Description) { let _: &u64 = &it.weight; }
fn f262(it: quire_client::Description) { let quire_client::Description { failure_domain: _, weight: _ } = it; }
fn f263() where quire_client::Description: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f264() where quire_client::Description: Send + Sync {}
use quire_client::Import as _;
async fn f266<'s>(a0: &'s mut quire_client::Import, a1: bytes::Bytes) -> Result<(), quire_client::DriverError> { <quire_client::Import>::send(a0, a1).await }
async fn f267<'s>(a0: &'s quire_client::Import, a1: Option<u128>) -> Result<(), quire_client::DriverError> { <quire_client::Import>::finish(a0, a1).await }
async fn f268<'s>(a0: &'s quire_client::Import, a1: Option<u128>) -> Result<Option<String>, quire_client::DriverError> { <quire_client::Import>::finish_leniently(a0, a1).await }
async fn f269(a0: quire_client::Import) -> Result<(), quire_client::DriverError> { <quire_client::Import>::cancel(a0).await }
fn f270() where quire_client::Import: Send + Sync {}
use quire_client::Database as _;
fn f272(a0: &str) -> Result<quire_client::Database, quire_client::DriverError> { <quire_client::Database>::connect(a0) }
fn f273(a0: &str, a1: quire_client::Options) -> Result<quire_client::Database, quire_client::DriverError> { <quire_client::Database>::connect_with(a0, a1) }
fn f274<'s>(a0: &'s quire_client::Database) -> &'s str { <quire_client::Database>::name(a0) }
fn f275(a0: quire_client::Database, a1: quire_base::ReadLevel) -> quire_client::Database { <quire_client::Database>::read_level(a0, a1) }
fn f276(a0: quire_client::Database, a1: quire_client::ReadFrom) -> quire_client::Database { <quire_client::Database>::read_from(a0, a1) }
fn f277(a0: quire_client::Database, a1: std::time::Duration) -> quire_client::Database { <quire_client::Database>::max_staleness(a0, a1) }
fn f278(a0: quire_client::Database, a1: std::time::Duration) -> quire_client::Database { <quire_client::Database>::timeout(a0, a1) }
fn f279<'s>(a0: &'s quire_client::Database) -> std::time::Duration { <quire_client::Database>::call_timeout(a0) }
async fn f280<'s>(a0: &'s quire_client::Database, a1: &str) -> Result<quire_client::ExecResult, quire_client::DriverError> { <quire_client::Database>::execute_batch(a0, a1).await }
async fn f281<'s>(a0: &'s quire_client::Database, a1: quire_client::DatabaseVersion) -> Result<quire_client::DatabaseVersion, quire_client::DriverError> { <quire_client::Database>::changed(a0, a1).await }
async fn f282<'s>(a0: &'s quire_client::Database, a1: &str) -> Result<quire_client::Statement, quire_client::DriverError> { <quire_client::Database>::prepare(a0, a1).await }
fn f283<'s>(a0: &'s quire_client::Database) -> quire_client::Session { <quire_client::Database>::session(a0) }
async fn f284<'s>(a0: &'s quire_client::Database, a1: impl IntoIterator<Item = impl Into<quire_client::BatchStatement>>) -> Result<quire_client::ExecResult, quire_client::DriverError> { <quire_client::Database>::batch(a0, a1).await }
async fn f285<'s>(a0: &'s quire_client::Database, a1: &quire_client::RequestId, a2: impl IntoIterator<Item = impl Into<quire_client::BatchStatement>>) -> Result<quire_client::ExecResult, quire_client::DriverError> { <quire_client::Database>::batch_once(a0, a1, a2).await }
async fn f286<'s>(a0: &'s quire_client::Database, a1: &quire_client::RequestId, a2: impl IntoIterator<Item = impl Into<quire_client::BatchStatement>>) -> Result<Vec<quire_client::BatchResult>, quire_client::DriverError> { <quire_client::Database>::batch_results_once(a0, a1, a2).await }
async fn f287<'s, T, E, F>(a0: &'s quire_client::Database, a1: impl FnOnce (quire_client::Transaction) -> F) -> Result<T, E> where E : From<quire_client::DriverError>, F : Future<Output = Result<T, E>> { <quire_client::Database>::transaction::<T, E, F>(a0, a1).await }
async fn f288<'s, T, E, F>(a0: &'s quire_client::Database, a1: quire_client::TransactionOptions, a2: impl FnMut (quire_client::Transaction) -> F) -> Result<T, E> where E : From<quire_client::DriverError>, F : Future<Output = Result<T, E>> { <quire_client::Database>::transaction_with::<T, E, F>(a0, a1, a2).await }
async fn f289<'s, T, E, F>(a0: &'s quire_client::Database, a1: impl FnMut (quire_client::Transaction) -> F) -> Result<T, E> where E : From<quire_client::DriverError>, F : Future<Output = Result<T, E>> { <quire_client::Database>::concurrent_transaction::<T, E, F>(a0, a1).await }
async fn f290<'s>(a0: &'s quire_client::Database, a1: &quire_client::RequestId, a2: &str, a3: impl quire_client::IntoParams) -> Result<quire_client::ExecResult, quire_client::DriverError> { <quire_client::Database>::execute_once(a0, a1, a2, a3).await }
async fn f291<'s>(a0: &'s quire_client::Database, a1: &quire_client::RequestId, a2: &str, a3: impl quire_client::IntoParams) -> Result<quire_client::Rows, quire_client::DriverError> { <quire_client::Database>::query_once(a0, a1, a2, a3).await }
async fn f292<'s>(a0: &'s quire_client::Database, a1: &quire_client::RequestId, a2: quire_client::Begin) -> Result<quire_client::BeginOnce, quire_client::DriverError> { <quire_client::Database>::begin_once(a0, a1, a2).await }
async fn f293<'s, E, F>(a0: &'s quire_client::Database, a1: &quire_client::RequestId, a2: impl FnMut (quire_client::Transaction) -> F) -> Result<Vec<u8>, E> where E : From<quire_client::DriverError>, F : Future<Output = Result<Vec<u8>, E>> { <quire_client::Database>::transaction_once::<E, F>(a0, a1, a2).await }
async fn f294<'s>(a0: &'s quire_client::Database) -> Result<quire_client::Transaction, quire_client::DriverError> { <quire_client::Database>::begin(a0).await }
async fn f295<'s>(a0: &'s quire_client::Database, a1: quire_client::Begin) -> Result<quire_client::Transaction, quire_client::DriverError> { <quire_client::Database>::begin_with(a0, a1).await }
async fn f296<'s>(a0: &'s quire_client::Database) -> Result<quire_client::Transaction, quire_client::DriverError> { <quire_client::Database>::begin_concurrent(a0).await }
fn f297() where quire_client::Database: Clone {}
fn f298() where quire_client::Database: Send + Sync {}
use quire_client::Statement as _;
fn f300<'s>(a0: &'s quire_client::Statement) -> &'s str { <quire_client::Statement>::sql(a0) }
fn f301<'s>(a0: &'s quire_client::Statement) -> u64 { <quire_client::Statement>::parameters(a0) }
fn f302() where quire_client::Statement: Clone + std::fmt::Debug {}
fn f303() where quire_client::Statement: Send + Sync {}
use quire_client::Dump as _;
fn f305<'s>(a0: &'s quire_client::Dump) -> u64 { <quire_client::Dump>::bytes(a0) }
async fn f306<'s>(a0: &'s mut quire_client::Dump) -> Result<Option<bytes::Bytes>, quire_client::DriverError> { <quire_client::Dump>::piece(a0).await }
fn f307() where quire_client::Dump: quire_schema::Pieces {}
fn f308() where quire_client::Dump: Send + Sync {}
use quire_client::Attempt as _;
fn f310(it: quire_client::Attempt) { let _: &String = &it.address; }
fn f311(it: quire_client::Attempt) { let _: &quire_client::Outcome = &it.outcome; }
fn f312(it: quire_client::Attempt) { let quire_client::Attempt { address: _, outcome: _ } = it; }
fn f313() where quire_client::Attempt: std::fmt::Display {}
fn f314() where quire_client::Attempt: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f315() where quire_client::Attempt: Send + Sync {}
use quire_client::DriverError as _;
fn f317(a0: String, a1: Vec<quire_client::Attempt>) { let _: quire_client::DriverError = quire_client::DriverError::NoLeader { why: a0, attempts: a1 }; }
fn f318(a0: u64, a1: String) { let _: quire_client::DriverError = quire_client::DriverError::Sqlite { code: a0, message: a1 }; }
fn f319(a0: String) { let _: quire_client::DriverError = quire_client::DriverError::OutcomeUnknown { cause: a0 }; }
fn f320(a0: String) { let _: quire_client::DriverError = quire_client::DriverError::TransactionLost { cause: a0 }; }
fn f321(a0: quire_client::Attempt) { let _: quire_client::DriverError = quire_client::DriverError::Member { attempt: a0 }; }
fn f322(a0: String) { let _: quire_client::DriverError = quire_client::DriverError::StreamBroken { cause: a0 }; }
fn f323(a0: String) { let _: quire_client::DriverError = quire_client::DriverError::TimedOut { 0: a0 }; }
fn f324(a0: usize) { let _: quire_client::DriverError = quire_client::DriverError::Overloaded { waiters_max: a0 }; }
fn f325() { let _: quire_client::DriverError = quire_client::DriverError::Closed {  }; }
fn f326(a0: usize, a1: String) { let _: quire_client::DriverError = quire_client::DriverError::Row { row: a0, problem: a1 }; }
fn f327(a0: usize) { let _: quire_client::DriverError = quire_client::DriverError::NotOneRow { rows: a0 }; }
fn f328(a0: usize) { let _: quire_client::DriverError = quire_client::DriverError::ResultTooLarge { bytes_max: a0 }; }
fn f329(a0: String) { let _: quire_client::DriverError = quire_client::DriverError::Invalid { 0: a0 }; }
fn f330(it: quire_client::DriverError) { use quire_client::DriverError as E; match it { E::NoLeader { .. } | E::Sqlite { .. } | E::OutcomeUnknown { .. } | E::TransactionLost { .. } | E::Member { .. } | E::StreamBroken { .. } | E::TimedOut { .. } | E::Overloaded { .. } | E::Closed { .. } | E::Row { .. } | E::NotOneRow { .. } | E::ResultTooLarge { .. } | E::Invalid { .. } => {} } }
fn f331<'s>(a0: &'s quire_client::DriverError) -> quire_base::Fate { <quire_client::DriverError>::fate(a0) }
fn f332<'s>(a0: &'s quire_client::DriverError) -> bool { <quire_client::DriverError>::is_busy(a0) }
fn f333<'s>(a0: &'s quire_client::DriverError) -> bool { <quire_client::DriverError>::is_constraint(a0) }
fn f334<'s>(a0: &'s quire_client::DriverError) -> bool { <quire_client::DriverError>::is_unique_violation(a0) }
fn f335<'s>(a0: &'s quire_client::DriverError) -> Option<usize> { <quire_client::DriverError>::batch_statement(a0) }
fn f336<'s>(a0: &'s quire_client::DriverError) -> bool { <quire_client::DriverError>::is_outcome_unknown(a0) }
fn f337() where quire_client::DriverError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f338() where quire_client::DriverError: Send + Sync {}
use quire_client::Outcome as _;
fn f340() { let _: quire_client::Outcome = quire_client::Outcome::Refused {  }; }
fn f341(a0: String) { let _: quire_client::Outcome = quire_client::Outcome::Unreachable { 0: a0 }; }
fn f342(a0: std::time::Duration) { let _: quire_client::Outcome = quire_client::Outcome::TimedOut { 0: a0 }; }
fn f343(a0: String) { let _: quire_client::Outcome = quire_client::Outcome::Broke { 0: a0 }; }
fn f344(a0: String) { let _: quire_client::Outcome = quire_client::Outcome::NamedLeader { 0: a0 }; }
fn f345() { let _: quire_client::Outcome = quire_client::Outcome::KnowsNoLeader {  }; }
fn f346() { let _: quire_client::Outcome = quire_client::Outcome::NotLeader {  }; }
fn f347(a0: String) { let _: quire_client::Outcome = quire_client::Outcome::ClientsRefused { 0: a0 }; }
fn f348(it: quire_client::Outcome) { use quire_client::Outcome as E; match it { E::Refused { .. } | E::Unreachable { .. } | E::TimedOut { .. } | E::Broke { .. } | E::NamedLeader { .. } | E::KnowsNoLeader { .. } | E::NotLeader { .. } | E::ClientsRefused { .. } => {} } }
fn f349() where quire_client::Outcome: std::fmt::Display {}
fn f350() { let _: quire_client::Outcome = <quire_client::Outcome>::KnowsNone; }
fn f351() where quire_client::Outcome: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f352() where quire_client::Outcome: Send + Sync {}
use quire_client::Metrics as _;
use quire_client::Options as _;
fn f355(it: quire_client::Options) { let _: &std::time::Duration = &it.call_timeout; }
fn f356(it: quire_client::Options) { let _: &std::time::Duration = &it.dial_timeout; }
fn f357(it: quire_client::Options) { let _: &std::time::Duration = &it.probe_timeout; }
fn f358(it: quire_client::Options) { let _: &usize = &it.connections_max; }
fn f359(it: quire_client::Options) { let _: &usize = &it.waiters_max; }
fn f360(it: quire_client::Options) { let _: &std::time::Duration = &it.cancel_timeout; }
fn f361(it: quire_client::Options) { let _: &std::time::Duration = &it.refresh_every; }
fn f362(it: quire_client::Options) { let _: &quire_client::ReadFrom = &it.read_from; }
fn f363(it: quire_client::Options) { let _: &usize = &it.result_bytes_max; }
fn f364(it: quire_client::Options) { let _: &std::sync::Arc<dyn quire_client::Dial> = &it.dial; }
fn f365(it: quire_client::Options) { let _: &Option<String> = &it.token; }
fn f366(it: quire_client::Options) { let _: &bool = &it.request_ids; }
fn f367(it: quire_client::Options) { let _: &bool = &it.create; }
fn f368(it: quire_client::Options) { let _: &std::sync::Arc<dyn quire_base::Randomness> = &it.random; }
fn f369(it: quire_client::Options) { let quire_client::Options { call_timeout: _, dial_timeout: _, probe_timeout: _, connections_max: _, waiters_max: _, cancel_timeout: _, refresh_every: _, read_from: _, result_bytes_max: _, dial: _, token: _, request_ids: _, create: _, random: _ } = it; }
fn f370() where quire_client::Options: Default {}
fn f371() where quire_client::Options: Clone {}
fn f372() where quire_client::Options: Send + Sync {}
use quire_client::ReadFrom as _;
fn f374() { let _: quire_client::ReadFrom = quire_client::ReadFrom::Leader {  }; }
fn f375() { let _: quire_client::ReadFrom = quire_client::ReadFrom::Any {  }; }
fn f376(it: quire_client::ReadFrom) { use quire_client::ReadFrom as E; match it { E::Leader { .. } | E::Any { .. } => {} } }
fn f377() where quire_client::ReadFrom: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f378() where quire_client::ReadFrom: Send + Sync {}
use quire_client::sql as _;
use quire_client::Replica as _;
async fn f381(a0: quire_client::Database, a1: impl AsRef<std::path::Path>) -> Result<quire_client::Replica, quire_client::DriverError> { <quire_client::Replica>::open(a0, a1).await }
fn f382<'s>(a0: &'s quire_client::Replica) -> &'s quire_client::Database { <quire_client::Replica>::database(a0) }
async fn f383<'s>(a0: &'s quire_client::Replica) -> Result<quire_client::Synced, quire_client::DriverError> { <quire_client::Replica>::sync(a0).await }
async fn f384<'s>(a0: &'s quire_client::Replica, a1: std::time::Duration) -> Result<quire_client::Synced, quire_client::DriverError> { <quire_client::Replica>::sync_next(a0, a1).await }
async fn f385<'s>(a0: &'s quire_client::Replica, a1: &str, a2: impl quire_client::IntoParams) -> Result<quire_client::ExecResult, quire_client::DriverError> { <quire_client::Replica>::execute(a0, a1, a2).await }
fn f386<'s, T>(a0: &'s quire_client::Replica, a1: impl FnOnce (&rusqlite::Connection) -> rusqlite::Result<T>) -> Result<T, quire_client::DriverError> { <quire_client::Replica>::read::<T>(a0, a1) }
fn f387() where quire_client::Replica: Clone {}
fn f388() where quire_client::Replica: Send + Sync {}
use quire_client::Synced as _;
fn f390(it: quire_client::Synced) { let _: &u64 = &it.version; }
fn f391(it: quire_client::Synced) { let _: &u64 = &it.bytes; }
fn f392() where quire_client::Synced: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f393() where quire_client::Synced: Send + Sync {}
use quire_client::RequestId as _;
fn f395(a0: [u8 ; 16], a1: std::time::Duration) -> quire_client::RequestId { <quire_client::RequestId>::given(a0, a1) }
fn f396<'s>(a0: &'s quire_client::RequestId) -> [u8 ; 16] { <quire_client::RequestId>::bytes(a0) }
fn f397() where quire_client::RequestId: Clone + std::fmt::Debug {}
fn f398() where quire_client::RequestId: Send + Sync {}
use quire_client::Session as _;
fn f400<'s>(a0: &'s mut quire_client::Session, a1: std::time::Duration) { <quire_client::Session>::set_timeout(a0, a1) }
fn f401<'s>(a0: &'s quire_client::Session) -> bool { <quire_client::Session>::in_transaction(a0) }
fn f402<'s>(a0: &'s quire_client::Session) -> bool { <quire_client::Session>::is_lost(a0) }
fn f403<'s>(a0: &'s mut quire_client::Session) { <quire_client::Session>::abandon(a0) }
fn f404<'s>(a0: &'s mut quire_client::Session) -> bool { <quire_client::Session>::accept_lost_state(a0) }
fn f405() where quire_client::Session: Send + Sync {}
use quire_client::SqliteStore as _;
fn f407(a0: impl Into<std::path::PathBuf>) -> quire_client::SqliteStore { <quire_client::SqliteStore>::new(a0) }
fn f408() where quire_client::SqliteStore: quire_client::ServerStore {}
fn f409() where quire_client::SqliteStore: Send + Sync {}
use quire_client::YamlStore as _;
fn f411(a0: impl Into<std::path::PathBuf>) -> quire_client::YamlStore { <quire_client::YamlStore>::new(a0) }
fn f412() where quire_client::YamlStore: quire_client::ServerStore {}
fn f413() where quire_client::YamlStore: Clone + std::fmt::Debug {}
fn f414() where quire_client::YamlStore: Send + Sync {}
use quire_client::MemoryStore as _;
fn f416(a0: Vec<quire_client::Server>) -> quire_client::MemoryStore { <quire_client::MemoryStore>::new(a0) }
fn f417() where quire_client::MemoryStore: quire_client::ServerStore {}
fn f418() where quire_client::MemoryStore: std::fmt::Debug + Default {}
fn f419() where quire_client::MemoryStore: Send + Sync {}
use quire_client::Role as _;
use quire_client::Server as _;
fn f422(it: quire_client::Server) { let _: &u64 = &it.id; }
fn f423(it: quire_client::Server) { let _: &String = &it.address; }
fn f424(it: quire_client::Server) { let _: &quire_base::Role = &it.role; }
fn f425(it: quire_client::Server) { let quire_client::Server { id: _, address: _, role: _ } = it; }
fn f426(a0: impl Into<String>) -> quire_client::Server { <quire_client::Server>::at(a0) }
fn f427() where quire_client::Server: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f428() where quire_client::Server: Send + Sync {}
use quire_client::ServerStore as _;
fn f430<'s, X: quire_client::ServerStore>(a0: &'s X) -> futures::future::BoxFuture<'s, std::io::Result<Vec<quire_client::Server>>> { <X as quire_client::ServerStore>::get(a0) }
fn f431<'s, X: quire_client::ServerStore>(a0: &'s X, a1: Vec<quire_client::Server>) -> futures::future::BoxFuture<'s, std::io::Result<()>> { <X as quire_client::ServerStore>::set(a0, a1) }
struct f432<X>(X); impl<X> quire_client::ServerStore for f432<X> where Self: Send + Sync + 'static { fn get (&self) -> futures::future::BoxFuture<'_, std::io::Result<Vec<quire_client::Server>>>  { panic!() } fn set (&self, servers : Vec<quire_client::Server>) -> futures::future::BoxFuture<'_, std::io::Result<()>>  { panic!() } }
use quire_client::BatchResult as _;
fn f434(it: quire_client::BatchResult) { let _: &u64 = &it.rows; }
fn f435(it: quire_client::BatchResult) { let _: &Option<i64> = &it.value; }
fn f436(it: quire_client::BatchResult) { let quire_client::BatchResult { rows: _, value: _ } = it; }
fn f437() where quire_client::BatchResult: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f438() where quire_client::BatchResult: Send + Sync {}
use quire_client::BatchStatement as _;
fn f440(a0: quire_client::BatchStatement, a1: u64) -> quire_client::BatchStatement { <quire_client::BatchStatement>::must_change(a0, a1) }
fn f441() where quire_client::BatchStatement: Clone + std::fmt::Debug + PartialEq {}
fn f442() where quire_client::BatchStatement: Send + Sync {}
use quire_client::TransactionOptions as _;
fn f444(it: quire_client::TransactionOptions) { let _: &quire_client::Begin = &it.begin; }
fn f445(it: quire_client::TransactionOptions) { let _: &u32 = &it.retries_max; }
fn f446(it: quire_client::TransactionOptions) { let quire_client::TransactionOptions { begin: _, retries_max: _ } = it; }
fn f447() where quire_client::TransactionOptions: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f448() where quire_client::TransactionOptions: Send + Sync {}
use quire_client::BeginOnce as _;
fn f450(a0: quire_client::Transaction) { let _: quire_client::BeginOnce = quire_client::BeginOnce::Begun { 0: a0 }; }
fn f451(a0: Vec<u8>) { let _: quire_client::BeginOnce = quire_client::BeginOnce::AlreadyCommitted { 0: a0 }; }
fn f452(it: quire_client::BeginOnce) { use quire_client::BeginOnce as E; match it { E::Begun { .. } | E::AlreadyCommitted { .. } => {} } }
fn f453() where quire_client::BeginOnce: std::fmt::Debug {}
fn f454() where quire_client::BeginOnce: Send + Sync {}
use quire_client::Begin as _;
fn f456() { let _: quire_client::Begin = quire_client::Begin::Deferred {  }; }
fn f457() { let _: quire_client::Begin = quire_client::Begin::Immediate {  }; }
fn f458() { let _: quire_client::Begin = quire_client::Begin::Exclusive {  }; }
fn f459(it: quire_client::Begin) { use quire_client::Begin as E; match it { E::Deferred { .. } | E::Immediate { .. } | E::Exclusive { .. } => {} } }
fn f460() where quire_client::Begin: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f461() where quire_client::Begin: Send + Sync {}
use quire_client::Savepoint as _;
fn f463() where quire_client::Savepoint<'static>: std::ops::Deref {}
fn f464() where quire_client::Savepoint<'static>: std::ops::DerefMut {}
async fn f465<'o>(a0: quire_client::Savepoint<'o>) -> Result<(), quire_client::DriverError> { <quire_client::Savepoint<'o>>::commit(a0).await }
async fn f466<'o>(a0: quire_client::Savepoint<'o>) -> Result<(), quire_client::DriverError> { <quire_client::Savepoint<'o>>::rollback(a0).await }
fn f467() where quire_client::Savepoint<'static>: Drop {}
use quire_client::Transaction as _;
fn f469<'s>(a0: &'s mut quire_client::Transaction, a1: std::time::Duration) { <quire_client::Transaction>::set_timeout(a0, a1) }
async fn f470<'s>(a0: &'s mut quire_client::Transaction) -> Result<(), quire_client::DriverError> { <quire_client::Transaction>::exempt(a0).await }
async fn f471<'s>(a0: &'s mut quire_client::Transaction, a1: impl IntoIterator<Item = impl Into<quire_client::BatchStatement>>) -> Result<quire_client::ExecResult, quire_client::DriverError> { <quire_client::Transaction>::batch(a0, a1).await }
async fn f472<'s>(a0: &'s mut quire_client::Transaction, a1: impl IntoIterator<Item = impl Into<quire_client::BatchStatement>>) -> Result<Vec<quire_client::BatchResult>, quire_client::DriverError> { <quire_client::Transaction>::batch_results(a0, a1).await }
async fn f473<'s>(a0: &'s mut quire_client::Transaction) -> Result<quire_client::Savepoint<'s>, quire_client::DriverError> { <quire_client::Transaction>::savepoint(a0).await }
async fn f474(a0: quire_client::Transaction) -> Result<(), quire_client::DriverError> { <quire_client::Transaction>::commit(a0).await }
async fn f475(a0: quire_client::Transaction, a1: &[u8]) -> Result<(), quire_client::DriverError> { <quire_client::Transaction>::commit_with(a0, a1).await }
async fn f476(a0: quire_client::Transaction) -> Result<(), quire_client::DriverError> { <quire_client::Transaction>::rollback(a0).await }
fn f477() where quire_client::Transaction: Drop {}
fn f478() where quire_client::Transaction: quire_events::db::EngineTx {}
fn f479() where quire_client::Transaction: quire_schema::Tx {}
fn f480() where quire_client::Transaction: Send + Sync {}
use quire_client::Dial as _;
fn f482<'a, X: quire_client::Dial>(a0: &'a X, a1: &'a str) -> futures::future::BoxFuture<'a, std::io::Result<Box<dyn quire_client::Stream>>> { <X as quire_client::Dial>::dial(a0, a1) }
fn f483<'s, X: quire_client::Dial>(a0: &'s X) -> bool { <X as quire_client::Dial>::needs_callers_runtime(a0) }
fn f484<'s, X: quire_client::Dial>(a0: &'s X) -> bool { <X as quire_client::Dial>::has_relay(a0) }
struct f485<X>(X); impl<X> quire_client::Dial for f485<X> where Self: Send + Sync { fn dial<'a> (&'a self, address : &'a str) -> futures::future::BoxFuture<'a, std::io::Result<Box<dyn quire_client::Stream>>>  { panic!() } }
use quire_client::PlainDial as _;
fn f487() where quire_client::PlainDial: quire_client::Dial {}
fn f488() where quire_client::PlainDial: Clone + Copy + std::fmt::Debug + Default {}
fn f489() where quire_client::PlainDial: Send + Sync {}
use quire_client::Stream as _;
use quire_client::TlsDial as _;
fn f493(a0: &[u8], a1: Option<(&[u8], &[u8])>) -> Result<quire_client::TlsDial, quire_client::DriverError> { <quire_client::TlsDial>::new(a0, a1) }
fn f494() where quire_client::TlsDial: From<std::sync::Arc<rustls::ClientConfig>> {}
fn f495() where quire_client::TlsDial: quire_client::Dial {}
fn f496() where quire_client::TlsDial: Clone + std::fmt::Debug {}
fn f497() where quire_client::TlsDial: Send + Sync {}
use quire_client::from_json as _;
fn f499<'de, D, T>(a0: D) -> Result<T, D::Error> where D : serde::Deserializer<'de>, T : serde::de::DeserializeOwned { quire_client::from_json::<D, T>(a0) }
use quire_client::IntoParams as _;
fn f501<X: quire_client::IntoParams>(a0: X, a1: &str) -> Result<Vec<quire_client::Value>, quire_client::DriverError> { <X as quire_client::IntoParams>::into_params(a0, a1) }
struct f502<X>(X); impl<X> quire_client::IntoParams for f502<X> where Self: Sized { fn into_params (self, sql : &str) -> Result<Vec<quire_client::Value>, quire_client::DriverError>  { panic!() } }
use quire_client::NamedParams as _;
fn f504<N: Into<String>>(a0: impl IntoIterator<Item = (N, quire_client::Value)>) -> quire_client::NamedParams { <quire_client::NamedParams>::new::<N>(a0) }
fn f505() where quire_client::NamedParams: std::fmt::Debug {}
fn f506() where quire_client::NamedParams: quire_client::IntoParams {}
fn f507() where quire_client::NamedParams: Clone + PartialEq {}
fn f508() where quire_client::NamedParams: Send + Sync {}
use quire_client::ExecResult as _;
fn f510(it: quire_client::ExecResult) { let _: &i64 = &it.last_insert_id; }
fn f511(it: quire_client::ExecResult) { let _: &u64 = &it.rows_affected; }
fn f512(it: quire_client::ExecResult) { let quire_client::ExecResult { last_insert_id: _, rows_affected: _ } = it; }
fn f513() where quire_client::ExecResult: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f514() where quire_client::ExecResult: Send + Sync {}
use quire_client::RowStream as _;
fn f516<'a, 's>(a0: &'s quire_client::RowStream<'a>) -> &'s [String] { <quire_client::RowStream<'a>>::columns(a0) }
async fn f517<'a, 's>(a0: &'s mut quire_client::RowStream<'a>) -> Result<Option<Vec<quire_client::Row>>, quire_client::DriverError> { <quire_client::RowStream<'a>>::next_batch(a0).await }
fn f518<'a>(a0: quire_client::RowStream<'a>) -> futures::stream::BoxStream<'a, Result<quire_client::Row, quire_client::DriverError>> { <quire_client::RowStream<'a>>::into_stream(a0) }
async fn f519<'a>(a0: quire_client::RowStream<'a>) -> Result<(), quire_client::DriverError> { <quire_client::RowStream<'a>>::interrupt(a0).await }
use quire_client::Rows as _;
fn f521(it: quire_client::Rows) { let _: &Vec<String> = &it.columns; }
fn f522(it: quire_client::Rows) { let _: &Vec<quire_client::Row> = &it.rows; }
fn f523(it: quire_client::Rows) { let quire_client::Rows { columns: _, rows: _ } = it; }
fn f524(a0: Vec<String>, a1: Vec<Vec<quire_client::Value>>) -> quire_client::Rows { <quire_client::Rows>::new(a0, a1) }
fn f525<'s>(a0: &'s quire_client::Rows) -> std::slice::Iter<'s, quire_client::Row> { <quire_client::Rows>::iter(a0) }
fn f526(a0: quire_client::Rows) -> Result<Option<quire_client::Row>, quire_client::DriverError> { <quire_client::Rows>::optional(a0) }
fn f527(a0: quire_client::Rows) -> Result<quire_client::Row, quire_client::DriverError> { <quire_client::Rows>::one(a0) }
fn f528<'s, T: serde::de::DeserializeOwned>(a0: &'s quire_client::Rows) -> Result<Vec<T>, quire_client::DriverError> { <quire_client::Rows>::to::<T>(a0) }
fn f529<'s, T>(a0: &'s quire_client::Rows, a1: impl FnMut (&quire_client::Row) -> Result<T, quire_client::DriverError>) -> Result<Vec<T>, quire_client::DriverError> { <quire_client::Rows>::map::<T>(a0, a1) }
fn f530() where quire_client::Rows: Clone + std::fmt::Debug + Default + PartialEq {}
fn f531() where quire_client::Rows: Send + Sync {}
use quire_client::Row as _;
fn f533() where quire_client::Row: std::ops::Deref {}
fn f534() where quire_client::Row: AsRef<[quire_client::Value]> {}
fn f535<'s>(a0: &'s quire_client::Row) -> &'s [String] { <quire_client::Row>::columns(a0) }
fn f536<'s>(a0: &'s quire_client::Row) -> &'s [quire_client::Value] { <quire_client::Row>::values(a0) }
fn f537(a0: quire_client::Row) -> Vec<quire_client::Value> { <quire_client::Row>::into_values(a0) }
fn f538<'r, T: serde::Deserialize<'r>>(a0: &'r quire_client::Row) -> Result<T, quire_client::DriverError> { <quire_client::Row>::to::<T>(a0) }
fn f539() where quire_client::Row: Clone + std::fmt::Debug {}
fn f540() where quire_client::Row: Send + Sync {}
use quire_client::Digest as _;
fn f542(it: quire_client::Digest) { let _: &u64 = &it.member; }
fn f543(it: quire_client::Digest) { let _: &u64 = &it.database; }
fn f544(it: quire_client::Digest) { let _: &u64 = &it.version; }
fn f545(it: quire_client::Digest) { let _: &u64 = &it.log_index; }
fn f546(it: quire_client::Digest) { let _: &[u64 ; 2] = &it.digest; }
fn f547(it: quire_client::Digest) { let _: &u64 = &it.pages; }
fn f548(it: quire_client::Digest) { let _: &u64 = &it.state; }
fn f549(it: quire_client::Digest) { let quire_client::Digest { member: _, database: _, version: _, log_index: _, digest: _, pages: _, state: _ } = it; }
fn f550<'s>(a0: &'s quire_client::Digest) -> u128 { <quire_client::Digest>::value(a0) }
fn f551() where quire_client::Digest: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f552() where quire_client::Digest: Send + Sync {}
use quire_client::Status as _;
fn f554(it: quire_client::Status) { let _: &u64 = &it.node; }
fn f555(it: quire_client::Status) { let _: &u64 = &it.term; }
fn f556(it: quire_client::Status) { let _: &u64 = &it.leader; }
fn f557(it: quire_client::Status) { let _: &u64 = &it.heard_ms; }
fn f558(it: quire_client::Status) { let _: &Vec<quire_client::wire::StatusMember> = &it.members; }
fn f559(it: quire_client::Status) { let _: &quire_client::Text = &it.why; }
fn f560(it: quire_client::Status) { let _: &quire_client::Text = &it.wrong; }
fn f561(it: quire_client::Status) { let quire_client::Status { node: _, term: _, leader: _, heard_ms: _, members: _, why: _, wrong: _ } = it; }
fn f562() where quire_client::Status: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f563() where quire_client::Status: Send + Sync {}
use quire_client::DatabaseVersion as _;
fn f565(it: quire_client::DatabaseVersion) { let _: &u64 = &it.database; }
fn f566(it: quire_client::DatabaseVersion) { let _: &u64 = &it.version; }
fn f567(it: quire_client::DatabaseVersion) { let quire_client::DatabaseVersion { database: _, version: _ } = it; }
fn f568() where quire_client::DatabaseVersion: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f569() where quire_client::DatabaseVersion: Send + Sync {}
use quire_client::ImportTarget as _;
fn f571(it: quire_client::ImportTarget) { let _: &quire_client::Text = &it.name; }
fn f572(it: quire_client::ImportTarget) { let _: &u32 = &it.page_size; }
fn f573(it: quire_client::ImportTarget) { let _: &u32 = &it.pages; }
fn f574(it: quire_client::ImportTarget) { let _: &bool = &it.replace; }
fn f575(it: quire_client::ImportTarget) { let _: &bool = &it.check; }
fn f576(it: quire_client::ImportTarget) { let quire_client::ImportTarget { name: _, page_size: _, pages: _, replace: _, check: _ } = it; }
fn f577() where quire_client::ImportTarget: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f578() where quire_client::ImportTarget: Send + Sync {}
use quire_client::Schedule as _;
fn f580(it: quire_client::Schedule) { let _: &quire_client::Text = &it.database; }
fn f581(it: quire_client::Schedule) { let _: &quire_client::Text = &it.destination; }
fn f582(it: quire_client::Schedule) { let _: &u64 = &it.every_ms; }
fn f583(it: quire_client::Schedule) { let _: &u64 = &it.keep; }
fn f584(it: quire_client::Schedule) { let quire_client::Schedule { database: _, destination: _, every_ms: _, keep: _ } = it; }
fn f585() where quire_client::Schedule: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f586() where quire_client::Schedule: Send + Sync {}
use quire_client::ScheduleStatus as _;
fn f588(it: quire_client::ScheduleStatus) { let _: &quire_client::Schedule = &it.schedule; }
fn f589(it: quire_client::ScheduleStatus) { let _: &u64 = &it.succeeded_ms; }
fn f590(it: quire_client::ScheduleStatus) { let _: &u64 = &it.member; }
fn f591(it: quire_client::ScheduleStatus) { let _: &quire_client::Text = &it.error; }
fn f592(it: quire_client::ScheduleStatus) { let quire_client::ScheduleStatus { schedule: _, succeeded_ms: _, member: _, error: _ } = it; }
fn f593() where quire_client::ScheduleStatus: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f594() where quire_client::ScheduleStatus: Send + Sync {}
use quire_client::NodeInfo as _;
fn f596(it: quire_client::NodeInfo) { let _: &u64 = &it.id; }
fn f597(it: quire_client::NodeInfo) { let _: &quire_client::Text = &it.address; }
fn f598(it: quire_client::NodeInfo) { let _: &Option<u64> = &it.role; }
fn f599(it: quire_client::NodeInfo) { let quire_client::NodeInfo { id: _, address: _, role: _ } = it; }
fn f600() where quire_client::NodeInfo: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f601() where quire_client::NodeInfo: Send + Sync {}
use quire_client::SchemaNode as _;
fn f603(it: quire_client::SchemaNode) { let _: &u64 = &it.id; }
fn f604(it: quire_client::SchemaNode) { let _: &quire_client::Text = &it.name; }
fn f605(it: quire_client::SchemaNode) { let _: &quire_client::Text = &it.address; }
fn f606(it: quire_client::SchemaNode) { let _: &u64 = &it.schema; }
fn f607(it: quire_client::SchemaNode) { let _: &u64 = &it.api_extensions; }
fn f608(it: quire_client::SchemaNode) { let _: &quire_client::Text = &it.status; }
fn f609(it: quire_client::SchemaNode) { let _: &quire_client::Text = &it.message; }
fn f610(it: quire_client::SchemaNode) { let quire_client::SchemaNode { id: _, name: _, address: _, schema: _, api_extensions: _, status: _, message: _ } = it; }
fn f611() where quire_client::SchemaNode: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f612() where quire_client::SchemaNode: Send + Sync {}
use quire_client::SchemaStatus as _;
fn f614(it: quire_client::SchemaStatus) { let _: &u64 = &it.node; }
fn f615(it: quire_client::SchemaStatus) { let _: &quire_client::Text = &it.database; }
fn f616(it: quire_client::SchemaStatus) { let _: &u64 = &it.schema; }
fn f617(it: quire_client::SchemaStatus) { let _: &u64 = &it.api_extensions; }
fn f618(it: quire_client::SchemaStatus) { let _: &quire_client::Text = &it.gate; }
fn f619(it: quire_client::SchemaStatus) { let _: &u64 = &it.open; }
fn f620(it: quire_client::SchemaStatus) { let _: &Vec<quire_client::SchemaNode> = &it.nodes; }
fn f621(it: quire_client::SchemaStatus) { let _: &quire_client::Text = &it.trouble; }
fn f622(it: quire_client::SchemaStatus) { let quire_client::SchemaStatus { node: _, database: _, schema: _, api_extensions: _, gate: _, open: _, nodes: _, trouble: _ } = it; }
fn f623() where quire_client::SchemaStatus: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f624() where quire_client::SchemaStatus: Send + Sync {}
use quire_client::SessionInfo as _;
fn f626(it: quire_client::SessionInfo) { let _: &u64 = &it.id; }
fn f627(it: quire_client::SessionInfo) { let _: &quire_client::Text = &it.from; }
fn f628(it: quire_client::SessionInfo) { let _: &quire_client::Text = &it.database; }
fn f629(it: quire_client::SessionInfo) { let _: &quire_client::Text = &it.statement; }
fn f630(it: quire_client::SessionInfo) { let _: &u64 = &it.flags; }
fn f631(it: quire_client::SessionInfo) { let _: &u64 = &it.since_ms; }
fn f632(it: quire_client::SessionInfo) { let _: &u64 = &it.transaction_ms; }
fn f633(it: quire_client::SessionInfo) { let _: &u64 = &it.holds_slot_ms; }
fn f634(it: quire_client::SessionInfo) { let _: &u64 = &it.others_waited_ms; }
fn f635(it: quire_client::SessionInfo) { let _: &u64 = &it.waits_for_slot_ms; }
fn f636(it: quire_client::SessionInfo) { let _: &u64 = &it.memory_bytes; }
fn f637(it: quire_client::SessionInfo) { let quire_client::SessionInfo { id: _, from: _, database: _, statement: _, flags: _, since_ms: _, transaction_ms: _, holds_slot_ms: _, others_waited_ms: _, waits_for_slot_ms: _, memory_bytes: _ } = it; }
fn f638<'s>(a0: &'s quire_client::SessionInfo) -> (u8, std::cmp::Reverse<u64>) { <quire_client::SessionInfo>::order(a0) }
fn f639() where quire_client::SessionInfo: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f640() where quire_client::SessionInfo: Send + Sync {}
use quire_client::Sessions as _;
fn f642(it: quire_client::Sessions) { let _: &u64 = &it.node; }
fn f643(it: quire_client::Sessions) { let _: &u64 = &it.total; }
fn f644(it: quire_client::Sessions) { let _: &Vec<quire_client::SessionInfo> = &it.sessions; }
fn f645(it: quire_client::Sessions) { let quire_client::Sessions { node: _, total: _, sessions: _ } = it; }
fn f646() where quire_client::Sessions: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f647() where quire_client::Sessions: Send + Sync {}
use quire_client::Text as _;
fn f649<'s>(a0: &'s quire_client::Text) -> &'s [u8] { <quire_client::Text>::as_bytes(a0) }
fn f650(a0: quire_client::Text) -> Vec<u8> { <quire_client::Text>::into_bytes(a0) }
fn f651<'s>(a0: &'s quire_client::Text) -> bool { <quire_client::Text>::has_nul(a0) }
fn f652<'s>(a0: &'s quire_client::Text) -> Option<&'s str> { <quire_client::Text>::as_str(a0) }
fn f653<'s>(a0: &'s quire_client::Text) -> std::borrow::Cow<'s, str> { <quire_client::Text>::to_string_lossy(a0) }
fn f654() where quire_client::Text: std::fmt::Debug {}
fn f655() where quire_client::Text: std::fmt::Display {}
fn f656() where quire_client::Text: From<&'static str> {}
fn f657() where quire_client::Text: From<String> {}
fn f658() where quire_client::Text: From<Vec<u8>> {}
fn f659() where quire_client::Text: From<&'static [u8]> {}
fn f660() where quire_client::Text: From<bytes::Bytes> {}
fn f661() where quire_client::Text: Clone + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f662() where quire_client::Text: Send + Sync {}
use quire_client::Value as _;
fn f664(a0: i64) { let _: quire_client::Value = quire_client::Value::Integer { 0: a0 }; }
fn f665(a0: f64) { let _: quire_client::Value = quire_client::Value::Float { 0: a0 }; }
fn f666(a0: quire_client::Text) { let _: quire_client::Value = quire_client::Value::Text { 0: a0 }; }
fn f667(a0: bytes::Bytes) { let _: quire_client::Value = quire_client::Value::Blob { 0: a0 }; }
fn f668() { let _: quire_client::Value = quire_client::Value::Null {  }; }
fn f669(a0: i64) { let _: quire_client::Value = quire_client::Value::UnixTime { 0: a0 }; }
fn f670(a0: quire_client::Text) { let _: quire_client::Value = quire_client::Value::Iso8601 { 0: a0 }; }
fn f671(a0: bool) { let _: quire_client::Value = quire_client::Value::Boolean { 0: a0 }; }
fn f672(a0: &'static str) { let _: quire_client::Value = quire_client::Value::Refused { 0: a0 }; }
fn f673(it: quire_client::Value) { use quire_client::Value as E; match it { E::Integer { .. } | E::Float { .. } | E::Text { .. } | E::Blob { .. } | E::Null { .. } | E::UnixTime { .. } | E::Iso8601 { .. } | E::Boolean { .. } | E::Refused { .. } => {} } }
fn f674<'s>(a0: &'s quire_client::Value) -> quire_client::wire::ValueRef<'s> { <quire_client::Value>::as_ref(a0) }
fn f675() where quire_client::Value: Clone + std::fmt::Debug + PartialEq {}
fn f676() where quire_client::Value: Send + Sync {}
use quire_client::ReadLevel as _;
use quire_config::local as _;
use quire_config::Config as _;
fn f680(it: quire_config::Config) { let _: &std::path::PathBuf = &it.data_dir; }
fn f681(it: quire_config::Config) { let _: &Option<quire_base::NodeId> = &it.id; }
fn f682(it: quire_config::Config) { let _: &String = &it.address; }
fn f683(it: quire_config::Config) { let _: &Option<String> = &it.listen; }
fn f684(it: quire_config::Config) { let _: &Option<String> = &it.advertise; }
fn f685(it: quire_config::Config) { let _: &Vec<String> = &it.cluster; }
fn f686(it: quire_config::Config) { let _: &Vec<String> = &it.join; }
fn f687(it: quire_config::Config) { let _: &bool = &it.bootstrap; }
fn f688(it: quire_config::Config) { let _: &bool = &it.wait; }
fn f689(it: quire_config::Config) { let _: &bool = &it.accept_loss; }
fn f690(it: quire_config::Config) { let _: &Option<quire_config::Hosted> = &it.hosted; }
fn f691(it: quire_config::Config) { let _: &bool = &it.insecure; }
fn f692(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.secret_file; }
fn f693(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.invite_file; }
fn f694(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.cert_file; }
fn f695(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.key_file; }
fn f696(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.trusted_ca_file; }
fn f697(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.peer_cert_file; }
fn f698(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.peer_key_file; }
fn f699(it: quire_config::Config) { let _: &Option<std::path::PathBuf> = &it.peer_trusted_ca_file; }
fn f700(it: quire_config::Config) { let _: &quire_config::PeerTls = &it.peer_tls; }
fn f701(it: quire_config::Config) { let _: &Vec<String> = &it.extra_names; }
fn f702(it: quire_config::Config) { let _: &Vec<String> = &it.cors_origins; }
fn f703(it: quire_config::Config) { let _: &quire_config::MemberSettings = &it.member; }
fn f704(it: quire_config::Config) { let _: &quire_config::Roles = &it.roles; }
fn f705(it: quire_config::Config) { let _: &quire_config::Schema = &it.schema; }
fn f706(it: quire_config::Config) { let _: &quire_config::Timeouts = &it.timeouts; }
fn f707(it: quire_config::Config) { let _: &quire_config::Limits = &it.limits; }
fn f708(it: quire_config::Config) { let _: &quire_config::Log = &it.log; }
fn f709(a0: Option<&std::path::Path>, a1: impl IntoIterator<Item = (String, String)>, a2: &[quire_config::Override]) -> Result<quire_config::Config, quire_config::ConfigError> { <quire_config::Config>::load(a0, a1, a2) }
fn f710(a0: &std::path::Path) -> Result<quire_config::Config, quire_config::ConfigError> { <quire_config::Config>::from_file(a0) }
fn f711<'s>(a0: &'s quire_config::Config) -> String { <quire_config::Config>::to_toml(a0) }
fn f712<'s>(a0: &'s quire_config::Config) -> String { <quire_config::Config>::listed_address(a0) }
fn f713<'s>(a0: &'s quire_config::Config) -> &'s str { <quire_config::Config>::listens_at(a0) }
fn f714<'s>(a0: &'s quire_config::Config) -> Vec<String> { <quire_config::Config>::known_addresses(a0) }
fn f715() where quire_config::Config: Default {}
fn f716<'s>(a0: &'s quire_config::Config) -> Result<(), quire_config::ConfigError> { <quire_config::Config>::validate(a0) }
fn f717() where quire_config::Config: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f718() where quire_config::Config: Send + Sync {}
use quire_config::PeerTls as _;
fn f720() { let _: quire_config::PeerTls = quire_config::PeerTls::Accept {  }; }
fn f721() { let _: quire_config::PeerTls = quire_config::PeerTls::Demand {  }; }
fn f722(it: quire_config::PeerTls) { use quire_config::PeerTls as E; match it { E::Accept { .. } | E::Demand { .. } => {} } }
fn f723() where quire_config::PeerTls: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f724() where quire_config::PeerTls: Send + Sync {}
use quire_config::Hosted as _;
fn f726(it: quire_config::Hosted) { let _: &Option<std::path::PathBuf> = &it.control_dir; }
fn f727() where quire_config::Hosted: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f728() where quire_config::Hosted: Send + Sync {}
use quire_config::MemberSettings as _;
fn f730(it: quire_config::MemberSettings) { let _: &u64 = &it.failure_domain; }
fn f731(it: quire_config::MemberSettings) { let _: &u64 = &it.weight; }
fn f732(it: quire_config::MemberSettings) { let _: &bool = &it.wait_for_voters; }
fn f733() where quire_config::MemberSettings: Clone + std::fmt::Debug + Default + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f734() where quire_config::MemberSettings: Send + Sync {}
use quire_config::Roles as _;
fn f736(it: quire_config::Roles) { let _: &bool = &it.automatic; }
fn f737(it: quire_config::Roles) { let _: &u32 = &it.voters; }
fn f738(it: quire_config::Roles) { let _: &u32 = &it.standbys; }
fn f739(it: quire_config::Roles) { let _: &std::time::Duration = &it.offline_after; }
fn f740() where quire_config::Roles: Default {}
fn f741() where quire_config::Roles: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f742() where quire_config::Roles: Send + Sync {}
use quire_config::Schema as _;
fn f744(it: quire_config::Schema) { let _: &Option<std::path::PathBuf> = &it.dir; }
fn f745(it: quire_config::Schema) { let _: &String = &it.database; }
fn f746(it: quire_config::Schema) { let _: &u32 = &it.baseline; }
fn f747(it: quire_config::Schema) { let _: &quire_config::WhenBehind = &it.when_behind; }
fn f748() where quire_config::Schema: Default {}
fn f749() where quire_config::Schema: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f750() where quire_config::Schema: Send + Sync {}
use quire_config::WhenBehind as _;
fn f752() { let _: quire_config::WhenBehind = quire_config::WhenBehind::Wait {  }; }
fn f753() { let _: quire_config::WhenBehind = quire_config::WhenBehind::Exit {  }; }
fn f754(it: quire_config::WhenBehind) { use quire_config::WhenBehind as E; match it { E::Wait { .. } | E::Exit { .. } => {} } }
fn f755() where quire_config::WhenBehind: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f756() where quire_config::WhenBehind: Send + Sync {}
use quire_config::Timeouts as _;
fn f758(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.heartbeat; }
fn f759(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.election_min; }
fn f760(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.election_max; }
fn f761(it: quire_config::Timeouts) { let _: &Option<std::time::Duration> = &it.bootstrap; }
fn f762(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.busy; }
fn f763(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.idle_writer; }
fn f764(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.transaction; }
fn f765(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.idle_transaction; }
fn f766(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.import; }
fn f767(it: quire_config::Timeouts) { let _: &Option<std::time::Duration> = &it.statement; }
fn f768(it: quire_config::Timeouts) { let _: &std::time::Duration = &it.frame; }
fn f769<'s>(a0: &'s quire_config::Timeouts) -> std::time::Duration { <quire_config::Timeouts>::transaction_max(a0) }
fn f770() where quire_config::Timeouts: Default {}
fn f771() where quire_config::Timeouts: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f772() where quire_config::Timeouts: Send + Sync {}
use quire_config::Limits as _;
fn f774(it: quire_config::Limits) { let _: &u32 = &it.connections; }
fn f775(it: quire_config::Limits) { let _: &u32 = &it.connections_per_address; }
fn f776(it: quire_config::Limits) { let _: &Option<u64> = &it.memory; }
fn f777(it: quire_config::Limits) { let _: &u32 = &it.databases; }
fn f778(it: quire_config::Limits) { let _: &u64 = &it.frame_bytes; }
fn f779(it: quire_config::Limits) { let _: &u32 = &it.run_ahead_transactions; }
fn f780(it: quire_config::Limits) { let _: &u64 = &it.run_ahead_bytes; }
fn f781(it: quire_config::Limits) { let _: &u64 = &it.transaction_bytes; }
fn f782(it: quire_config::Limits) { let _: &u64 = &it.overlay_bytes; }
fn f783(it: quire_config::Limits) { let _: &u64 = &it.log_keep_bytes; }
fn f784(it: quire_config::Limits) { let _: &u64 = &it.log_segment_bytes; }
fn f785(it: quire_config::Limits) { let _: &Option<u64> = &it.disk_budget; }
fn f786() where quire_config::Limits: Default {}
fn f787() where quire_config::Limits: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f788() where quire_config::Limits: Send + Sync {}
use quire_config::Log as _;
fn f790(it: quire_config::Log) { let _: &quire_config::LogFormat = &it.format; }
fn f791(it: quire_config::Log) { let _: &String = &it.level; }
fn f792(it: quire_config::Log) { let _: &Option<std::time::Duration> = &it.slow_statement; }
fn f793() where quire_config::Log: Default {}
fn f794() where quire_config::Log: Clone + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f795() where quire_config::Log: Send + Sync {}
use quire_config::LogFormat as _;
fn f797() { let _: quire_config::LogFormat = quire_config::LogFormat::Text {  }; }
fn f798() { let _: quire_config::LogFormat = quire_config::LogFormat::Json {  }; }
fn f799(it: quire_config::LogFormat) { use quire_config::LogFormat as E; match it { E::Text { .. } | E::Json { .. } => {} } }
fn f800() where quire_config::LogFormat: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f801() where quire_config::LogFormat: Send + Sync {}
use quire_config::ConfigError as _;
fn f803<'s>(a0: &'s quire_config::ConfigError) -> quire_base::Fate { <quire_config::ConfigError>::fate(a0) }
fn f804() where quire_config::ConfigError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f805() where quire_config::ConfigError: Send + Sync {}
use quire_config::Override as _;
fn f807(a0: &str, a1: &str, a2: impl Into<toml::Value>) -> quire_config::Override { <quire_config::Override>::new(a0, a1, a2) }
fn f808(a0: &str) -> Result<quire_config::Override, quire_config::ConfigError> { <quire_config::Override>::parse(a0) }
fn f809() where quire_config::Override: Clone + std::fmt::Debug + PartialEq {}
fn f810() where quire_config::Override: Send + Sync {}
use quire_config::Member as _;
use quire_disk::Disk as _;
fn f813<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<std::sync::Arc<dyn quire_disk::DiskFile>> { <X as quire_disk::Disk>::create(a0, a1) }
fn f814<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<std::sync::Arc<dyn quire_disk::DiskFile>> { <X as quire_disk::Disk>::open(a0, a1) }
fn f815<'s, X: quire_disk::Disk>(a0: &'s X) -> std::io::Result<std::sync::Arc<dyn quire_disk::DiskFile>> { <X as quire_disk::Disk>::temp(a0) }
fn f816<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str, a2: &str) -> std::io::Result<()> { <X as quire_disk::Disk>::rename(a0, a1, a2) }
fn f817<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<()> { <X as quire_disk::Disk>::remove(a0, a1) }
fn f818<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<bool> { <X as quire_disk::Disk>::exists(a0, a1) }
fn f819<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<Vec<String>> { <X as quire_disk::Disk>::list(a0, a1) }
fn f820<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<()> { <X as quire_disk::Disk>::create_dir(a0, a1) }
fn f821<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<()> { <X as quire_disk::Disk>::sync_dir(a0, a1) }
fn f822<'s, X: quire_disk::Disk>(a0: &'s X) -> std::io::Result<u64> { <X as quire_disk::Disk>::available_bytes(a0) }
fn f823<'s, X: quire_disk::Disk>(a0: &'s X, a1: &str) -> std::io::Result<Option<std::time::Duration>> { <X as quire_disk::Disk>::birth_time(a0, a1) }
fn f824<'s, X: quire_disk::Disk>(a0: &'s X) -> usize { <X as quire_disk::Disk>::files_max(a0) }
fn f825<'s, X: quire_disk::Disk>(a0: &'s X, a1: Option<u64>) { <X as quire_disk::Disk>::set_budget(a0, a1) }
struct f826<X>(X); impl<X> quire_disk::Disk for f826<X> where Self: Send + Sync + 'static { fn create (&self, path : &str) -> std::io::Result<std::sync::Arc<dyn quire_disk::DiskFile>>  { panic!() } fn open (&self, path : &str) -> std::io::Result<std::sync::Arc<dyn quire_disk::DiskFile>>  { panic!() } fn temp (&self) -> std::io::Result<std::sync::Arc<dyn quire_disk::DiskFile>>  { panic!() } fn rename (&self, from : &str, to : &str) -> std::io::Result<()>  { panic!() } fn remove (&self, path : &str) -> std::io::Result<()>  { panic!() } fn exists (&self, path : &str) -> std::io::Result<bool>  { panic!() } fn list (&self, dir : &str) -> std::io::Result<Vec<String>>  { panic!() } fn create_dir (&self, dir : &str) -> std::io::Result<()>  { panic!() } fn sync_dir (&self, dir : &str) -> std::io::Result<()>  { panic!() } fn available_bytes (&self) -> std::io::Result<u64>  { panic!() } fn set_budget (&self, bytes_max : Option<u64>)  { panic!() } }
use quire_disk::DiskFile as _;
fn f828<'s, X: quire_disk::DiskFile>(a0: &'s X, a1: &mut [u8], a2: u64) -> std::io::Result<usize> { <X as quire_disk::DiskFile>::read_at(a0, a1, a2) }
fn f829<'s, X: quire_disk::DiskFile>(a0: &'s X, a1: &[u8], a2: u64) -> std::io::Result<()> { <X as quire_disk::DiskFile>::write_at(a0, a1, a2) }
fn f830<'s, X: quire_disk::DiskFile>(a0: &'s X) -> std::io::Result<()> { <X as quire_disk::DiskFile>::sync(a0) }
fn f831<'s, X: quire_disk::DiskFile>(a0: &'s X, a1: u64) -> std::io::Result<()> { <X as quire_disk::DiskFile>::set_len(a0, a1) }
fn f832<'s, X: quire_disk::DiskFile>(a0: &'s X) -> std::io::Result<u64> { <X as quire_disk::DiskFile>::len(a0) }
fn f833<'s, X: quire_disk::DiskFile>(a0: &'s X) -> std::io::Result<bool> { <X as quire_disk::DiskFile>::is_empty(a0) }
fn f834<'s, X: quire_disk::DiskFile>(a0: &'s X, a1: u64) -> std::io::Result<()> { <X as quire_disk::DiskFile>::allocate(a0, a1) }
fn f835<'s, X: quire_disk::DiskFile>(a0: &'s X, a1: quire_disk::SqliteLock) -> std::io::Result<()> { <X as quire_disk::DiskFile>::sqlite_lock(a0, a1) }
struct f836<X>(X); impl<X> quire_disk::DiskFile for f836<X> where Self: Send + Sync + 'static { fn read_at (&self, buf : &mut [u8], offset : u64) -> std::io::Result<usize>  { panic!() } fn write_at (&self, data : &[u8], offset : u64) -> std::io::Result<()>  { panic!() } fn sync (&self) -> std::io::Result<()>  { panic!() } fn set_len (&self, len : u64) -> std::io::Result<()>  { panic!() } fn len (&self) -> std::io::Result<u64>  { panic!() } fn allocate (&self, len : u64) -> std::io::Result<()>  { panic!() } fn sqlite_lock (&self, level : quire_disk::SqliteLock) -> std::io::Result<()>  { panic!() } }
use quire_disk::SqliteLock as _;
fn f838() { let _: quire_disk::SqliteLock = quire_disk::SqliteLock::Unlocked {  }; }
fn f839() { let _: quire_disk::SqliteLock = quire_disk::SqliteLock::Reserved {  }; }
fn f840() { let _: quire_disk::SqliteLock = quire_disk::SqliteLock::Exclusive {  }; }
fn f841(it: quire_disk::SqliteLock) { use quire_disk::SqliteLock as E; match it { E::Unlocked { .. } | E::Reserved { .. } | E::Exclusive { .. } => {} } }
fn f842() where quire_disk::SqliteLock: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f843() where quire_disk::SqliteLock: Send + Sync {}
use quire_disk::read_exact_at as _;
fn f845(a0: &dyn quire_disk::DiskFile, a1: &mut [u8], a2: u64) -> std::io::Result<()> { quire_disk::read_exact_at(a0, a1, a2) }
use quire_disk::read_all as _;
fn f847(a0: &dyn quire_disk::Disk, a1: &str) -> std::io::Result<Vec<u8>> { quire_disk::read_all(a0, a1) }
use quire_disk::discard as _;
fn f849(a0: &dyn quire_disk::Disk, a1: &str) -> std::io::Result<()> { quire_disk::discard(a0, a1) }
use quire_disk::replace as _;
fn f851(a0: &dyn quire_disk::Disk, a1: &str, a2: &[u8]) -> std::io::Result<()> { quire_disk::replace(a0, a1, a2) }
use quire_disk::directory_of as _;
fn f853(a0: &std::path::Path) -> &std::path::Path { quire_disk::directory_of(a0) }
use quire_disk::RealDisk as _;
fn f855(a0: &std::path::Path) -> std::io::Result<std::sync::Arc<quire_disk::RealDisk>> { <quire_disk::RealDisk>::open(a0) }
fn f856(a0: &std::path::Path) -> std::io::Result<std::sync::Arc<quire_disk::RealDisk>> { <quire_disk::RealDisk>::open_shared(a0) }
fn f857(a0: std::sync::Arc<quire_disk::RealDisk>, a1: u64) -> std::sync::Arc<quire_disk::RealDisk> { <quire_disk::RealDisk>::with_budget(a0, a1) }
fn f858<'s>(a0: &'s quire_disk::RealDisk) -> &'s std::path::Path { <quire_disk::RealDisk>::root(a0) }
fn f859() where quire_disk::RealDisk: quire_disk::Disk {}
fn f860() where quire_disk::RealDisk: Send + Sync {}
use quire_disk::create_private_dir as _;
fn f862(a0: &std::path::Path) -> std::io::Result<()> { quire_disk::create_private_dir(a0) }
use quire_disk::Room as _;
fn f864() where quire_disk::Room: Default {}
fn f865() { let _: u64 = <quire_disk::Room>::UNKNOWN; }
fn f866<'s>(a0: &'s quire_disk::Room, a1: u64, a2: u64, a3: u64) { <quire_disk::Room>::set(a0, a1, a2, a3) }
fn f867<'s>(a0: &'s quire_disk::Room) -> u64 { <quire_disk::Room>::beyond_bytes(a0) }
fn f868<'s>(a0: &'s quire_disk::Room) -> bool { <quire_disk::Room>::is_reserve_low(a0) }
fn f869<'s>(a0: &'s quire_disk::Room) -> bool { <quire_disk::Room>::is_short(a0) }
fn f870() where quire_disk::Room: Send + Sync {}
use quire_events::backoff as _;
use quire_events::checkpoint as _;
use quire_events::clock as _;
use quire_events::conductor as _;
use quire_events::consumer as _;
use quire_events::db as _;
use quire_events::erasure as _;
use quire_events::feed as _;
use quire_events::lease as _;
use quire_events::limits as _;
use quire_events::log as _;
use quire_events::payload as _;
use quire_events::persistence as _;
use quire_events::poison as _;
use quire_events::projections as _;
use quire_events::schema as _;
use quire_events::snapshot as _;
use quire_events::BoxError as _;
fn f889(it: quire_events::BoxError) { let _: Box<dyn std::error::Error + Send + Sync> = it; }
use quire_events::async_trait as _;
use quire_fake_disk::Cut as _;
fn f892() { let _: quire_fake_disk::Cut = quire_fake_disk::Cut::Lose {  }; }
fn f893() { let _: quire_fake_disk::Cut = quire_fake_disk::Cut::Keep {  }; }
fn f894(a0: u64) { let _: quire_fake_disk::Cut = quire_fake_disk::Cut::Random { 0: a0 }; }
fn f895(it: quire_fake_disk::Cut) { use quire_fake_disk::Cut as E; match it { E::Lose { .. } | E::Keep { .. } | E::Random { .. } => {} } }
fn f896(a0: u64) -> quire_fake_disk::Cut { <quire_fake_disk::Cut>::from_seed(a0) }
fn f897() where quire_fake_disk::Cut: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f898() where quire_fake_disk::Cut: Send + Sync {}
use quire_fake_disk::Fault as _;
fn f900() { let _: quire_fake_disk::Fault = quire_fake_disk::Fault::Io {  }; }
fn f901() { let _: quire_fake_disk::Fault = quire_fake_disk::Fault::Full {  }; }
fn f902(it: quire_fake_disk::Fault) { use quire_fake_disk::Fault as E; match it { E::Io { .. } | E::Full { .. } => {} } }
fn f903() where quire_fake_disk::Fault: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f904() where quire_fake_disk::Fault: Send + Sync {}
use quire_fake_disk::FakeDisk as _;
fn f906() where quire_fake_disk::FakeDisk: Default {}
fn f907() -> quire_fake_disk::FakeDisk { <quire_fake_disk::FakeDisk>::new() }
fn f908() -> quire_fake_disk::FakeDisk { <quire_fake_disk::FakeDisk>::unrecorded() }
fn f909(a0: std::sync::Arc<std::sync::atomic::AtomicU64>) -> quire_fake_disk::FakeDisk { <quire_fake_disk::FakeDisk>::counted_by(a0) }
fn f910<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: u64) -> u64 { <quire_fake_disk::FakeDisk>::calls_before(a0, a1) }
fn f911<'s>(a0: &'s quire_fake_disk::FakeDisk) -> u64 { <quire_fake_disk::FakeDisk>::calls(a0) }
fn f912<'s>(a0: &'s quire_fake_disk::FakeDisk) -> u64 { <quire_fake_disk::FakeDisk>::reads(a0) }
fn f913<'s>(a0: &'s quire_fake_disk::FakeDisk) -> Vec<String> { <quire_fake_disk::FakeDisk>::transcript(a0) }
fn f914<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: u64, a2: u64) -> quire_fake_disk::FakeDisk { <quire_fake_disk::FakeDisk>::after_cut(a0, a1, a2) }
fn f915<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: quire_fake_disk::Cut) -> quire_fake_disk::FakeDisk { <quire_fake_disk::FakeDisk>::cut(a0, a1) }
fn f916<'s>(a0: &'s quire_fake_disk::FakeDisk) { <quire_fake_disk::FakeDisk>::halt(a0) }
fn f917<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: u64, a2: quire_fake_disk::Fault) { <quire_fake_disk::FakeDisk>::fail_call(a0, a1, a2) }
fn f918<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: u64, a2: quire_fake_disk::Fault) { <quire_fake_disk::FakeDisk>::fail_from(a0, a1, a2) }
fn f919<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: u64) { <quire_fake_disk::FakeDisk>::fail_read(a0, a1) }
fn f920<'s>(a0: &'s quire_fake_disk::FakeDisk) { <quire_fake_disk::FakeDisk>::heal(a0) }
fn f921<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: usize) { <quire_fake_disk::FakeDisk>::limit_files(a0, a1) }
fn f922<'s>(a0: &'s quire_fake_disk::FakeDisk) -> usize { <quire_fake_disk::FakeDisk>::open_files(a0) }
fn f923<'s>(a0: &'s quire_fake_disk::FakeDisk) { <quire_fake_disk::FakeDisk>::hold_syncs(a0) }
fn f924<'s>(a0: &'s quire_fake_disk::FakeDisk) { <quire_fake_disk::FakeDisk>::release_syncs(a0) }
fn f925<'s>(a0: &'s quire_fake_disk::FakeDisk) -> usize { <quire_fake_disk::FakeDisk>::waiting_syncs(a0) }
fn f926<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: &str, a2: u64, a3: &[u8]) -> std::io::Result<()> { <quire_fake_disk::FakeDisk>::flip(a0, a1, a2, a3) }
fn f927<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: &str, a2: u64, a3: &[u8]) -> std::io::Result<()> { <quire_fake_disk::FakeDisk>::overwrite(a0, a1, a2, a3) }
fn f928<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: &str, a2: u64) -> std::io::Result<()> { <quire_fake_disk::FakeDisk>::truncate(a0, a1, a2) }
fn f929<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: (&str, u64), a2: &quire_fake_disk::FakeDisk, a3: (&str, u64), a4: usize) -> std::io::Result<()> { <quire_fake_disk::FakeDisk>::misdirect(a0, a1, a2, a3, a4) }
fn f930<'s>(a0: &'s quire_fake_disk::FakeDisk) -> Vec<String> { <quire_fake_disk::FakeDisk>::paths(a0) }
fn f931<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: &str) -> std::io::Result<Vec<u8>> { <quire_fake_disk::FakeDisk>::bytes(a0, a1) }
fn f932<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: &str, a2: quire_disk::SqliteLock) { <quire_fake_disk::FakeDisk>::set_foreign_lock(a0, a1, a2) }
fn f933() where quire_fake_disk::FakeDisk: quire_disk::Disk {}
fn f934() where quire_fake_disk::FakeDisk: Clone {}
fn f935() where quire_fake_disk::FakeDisk: Send + Sync {}
use quire_schema::nodes as _;
use quire_schema::BACKUP_FILE as _;
fn f938() { let _: &&str = &quire_schema::BACKUP_FILE; }
use quire_schema::Builder as _;
fn f940() where quire_schema::Builder: Default {}
fn f941(a0: quire_schema::Builder, a1: std::sync::Arc<dyn quire_schema::ApiExtensions>) -> quire_schema::Builder { <quire_schema::Builder>::api_extensions(a0, a1) }
fn f942(a0: quire_schema::Builder, a1: std::sync::Arc<dyn quire_schema::SchemaProvider>) -> quire_schema::Builder { <quire_schema::Builder>::schema_provider(a0, a1) }
fn f943(a0: quire_schema::Builder, a1: quire_schema::Module) -> quire_schema::Builder { <quire_schema::Builder>::module(a0, a1) }
fn f944(a0: quire_schema::Builder, a1: std::sync::Arc<dyn quire_schema::FileSystem>) -> quire_schema::Builder { <quire_schema::Builder>::file_system(a0, a1) }
fn f945(a0: quire_schema::Builder, a1: std::sync::Arc<dyn quire_schema::Sleeper>) -> quire_schema::Builder { <quire_schema::Builder>::sleeper(a0, a1) }
fn f946(a0: quire_schema::Builder, a1: std::sync::Arc<dyn quire_schema::Opener>) -> quire_schema::Builder { <quire_schema::Builder>::opener(a0, a1) }
fn f947(a0: quire_schema::Builder, a1: &str) -> quire_schema::Builder { <quire_schema::Builder>::database_name(a0, a1) }
fn f948(a0: quire_schema::Builder, a1: std::sync::Arc<dyn quire_schema::Database>) -> quire_schema::Builder { <quire_schema::Builder>::database(a0, a1) }
fn f949(a0: quire_schema::Builder, a1: quire_schema::Registration) -> quire_schema::Builder { <quire_schema::Builder>::registration(a0, a1) }
fn f950(a0: quire_schema::Builder, a1: std::sync::Arc<dyn quire_schema::Notify>) -> quire_schema::Builder { <quire_schema::Builder>::notify(a0, a1) }
fn f951(a0: quire_schema::Builder, a1: std::time::Duration) -> quire_schema::Builder { <quire_schema::Builder>::timeout(a0, a1) }
fn f952(a0: quire_schema::Builder) -> quire_schema::Cluster { <quire_schema::Builder>::build(a0) }
fn f953() where quire_schema::Builder: Send + Sync {}
use quire_schema::FileSystem as _;
fn f955<'s, X: quire_schema::FileSystem>(a0: &'s X, a1: &std::path::Path) -> std::io::Result<std::sync::Arc<dyn quire_disk::Disk>> { <X as quire_schema::FileSystem>::open(a0, a1) }
struct f956<X>(X); impl<X> quire_schema::FileSystem for f956<X> where Self: Send + Sync + 'static { fn open (&self, dir : &std::path::Path) -> std::io::Result<std::sync::Arc<dyn quire_disk::Disk>>  { panic!() } }
use quire_schema::LocalFileSystem as _;
fn f958() where quire_schema::LocalFileSystem: quire_schema::FileSystem {}
fn f959() where quire_schema::LocalFileSystem: Clone + Copy + std::fmt::Debug + Default {}
fn f960() where quire_schema::LocalFileSystem: Send + Sync {}
use quire_schema::Opener as _;
fn f962<'s, X: quire_schema::Opener>(a0: &'s X, a1: std::sync::Arc<dyn quire_client::ServerStore>, a2: quire_client::Options, a3: &str) -> Result<std::sync::Arc<dyn quire_schema::Database>, quire_schema::Error> { <X as quire_schema::Opener>::open(a0, a1, a2, a3) }
struct f963<X>(X); impl<X> quire_schema::Opener for f963<X> where Self: Send + Sync + 'static { fn open (&self, store : std::sync::Arc<dyn quire_client::ServerStore>, options : quire_client::Options, name : &str,) -> Result<std::sync::Arc<dyn quire_schema::Database>, quire_schema::Error>  { panic!() } }
use quire_schema::ReplicatedOpener as _;
fn f965() where quire_schema::ReplicatedOpener: quire_schema::Opener {}
fn f966() where quire_schema::ReplicatedOpener: Clone + Copy + std::fmt::Debug + Default {}
fn f967() where quire_schema::ReplicatedOpener: Send + Sync {}
use quire_schema::SchemaProvider as _;
fn f969<'s, X: quire_schema::SchemaProvider>(a0: &'s X) -> Result<quire_schema::Schema, quire_schema::Error> { <X as quire_schema::SchemaProvider>::schema(a0) }
struct f970<X>(X); impl<X> quire_schema::SchemaProvider for f970<X> where Self: Send + Sync + 'static { fn schema (&self) -> Result<quire_schema::Schema, quire_schema::Error>  { panic!() } }
use quire_schema::StandardSchema as _;
fn f972() where quire_schema::StandardSchema: quire_schema::SchemaProvider {}
fn f973() where quire_schema::StandardSchema: Clone + Copy + std::fmt::Debug + Default {}
fn f974() where quire_schema::StandardSchema: Send + Sync {}
use quire_schema::fresh_schema as _;
fn f976() -> &'static str { quire_schema::fresh_schema() }
use quire_schema::standard_module as _;
fn f978() -> Result<quire_schema::Module, quire_schema::Error> { quire_schema::standard_module() }
use quire_schema::Local as _;
fn f980(a0: &std::path::Path, a1: std::time::Duration) -> Result<quire_schema::Local, quire_schema::DatabaseError> { <quire_schema::Local>::open(a0, a1) }
fn f981() -> Result<quire_schema::Local, quire_schema::DatabaseError> { <quire_schema::Local>::in_memory() }
fn f982() where quire_schema::Local: quire_schema::Database {}
fn f983() where quire_schema::Local: Send + Sync {}
use quire_schema::config as _;
async fn f985(a0: &mut dyn quire_schema::Tx, a1: &str) -> Result<Option<String>, quire_schema::Error> { quire_schema::config(a0, a1).await }
use quire_schema::count as _;
async fn f987(a0: &mut dyn quire_schema::Tx, a1: &str, a2: Vec<quire_client::Value>) -> Result<u64, quire_schema::Error> { quire_schema::count(a0, a1, a2).await }
use quire_schema::set_config as _;
async fn f989(a0: &mut dyn quire_schema::Tx, a1: &str, a2: &str) -> Result<(), quire_schema::Error> { quire_schema::set_config(a0, a1, a2).await }
use quire_schema::RETRIES_MAX as _;
fn f991() { let _: &u32 = &quire_schema::RETRIES_MAX; }
use quire_schema::RETRY_DELAY as _;
fn f993() { let _: &std::time::Duration = &quire_schema::RETRY_DELAY; }
use quire_schema::RealSleeper as _;
fn f995() where quire_schema::RealSleeper: quire_schema::Sleeper {}
fn f996() where quire_schema::RealSleeper: Clone + Copy + std::fmt::Debug + Default {}
fn f997() where quire_schema::RealSleeper: Send + Sync {}
use quire_schema::Retries as _;
async fn f999<'s>(a0: &'s mut quire_schema::Retries, a1: &dyn quire_schema::Sleeper, a2: quire_schema::Error, a3: bool) -> Result<(), quire_schema::Error> { <quire_schema::Retries>::pause(a0, a1, a2, a3).await }
fn f1000() where quire_schema::Retries: std::fmt::Debug + Default {}
fn f1001() where quire_schema::Retries: Send + Sync {}
use quire_schema::Sleeper as _;
fn f1003<'s, X: quire_schema::Sleeper>(a0: &'s X, a1: std::time::Duration) -> futures::future::BoxFuture<'s, ()> { <X as quire_schema::Sleeper>::sleep(a0, a1) }
struct f1004<X>(X); impl<X> quire_schema::Sleeper for f1004<X> where Self: Send + Sync + 'static { fn sleep (&self, pause : std::time::Duration) -> futures::future::BoxFuture<'_, ()>  { panic!() } }
use quire_schema::Work as _;
fn f1006() where quire_schema::Work: std::ops::Deref {}
fn f1007() where quire_schema::Work: std::ops::DerefMut {}
fn f1008() where quire_schema::Work: Drop {}
use quire_schema::Answer as _;
fn f1011<'a, T>(it: quire_schema::Answer<'a, T>) { let _: futures::future::BoxFuture<'a, Result<T, quire_schema::DatabaseError>> = it; }
use quire_schema::Database as _;
fn f1013<'s, X: quire_schema::Database>(a0: &'s X) -> quire_schema::Answer<'s, ()> { <X as quire_schema::Database>::ping(a0) }
fn f1014<'s, X: quire_schema::Database>(a0: &'s X) -> quire_schema::Answer<'s, Box<dyn quire_schema::Tx>> { <X as quire_schema::Database>::begin(a0) }
fn f1015<'s, X: quire_schema::Database>(a0: &'s X) -> quire_schema::Answer<'s, Box<dyn quire_schema::Pieces>> { <X as quire_schema::Database>::copy(a0) }
struct f1016<X>(X); impl<X> quire_schema::Database for f1016<X> where Self: Send + Sync + 'static { fn ping (&self) -> quire_schema::Answer<'_, ()>  { panic!() } fn begin (&self) -> quire_schema::Answer<'_, Box<dyn quire_schema::Tx>>  { panic!() } fn copy (&self) -> quire_schema::Answer<'_, Box<dyn quire_schema::Pieces>>  { panic!() } }
use quire_schema::Pieces as _;
fn f1018<'s, X: quire_schema::Pieces>(a0: &'s mut X) -> quire_schema::Answer<'s, Option<bytes::Bytes>> { <X as quire_schema::Pieces>::next(a0) }
struct f1019<X>(X); impl<X> quire_schema::Pieces for f1019<X> where Self: Send { fn next (&mut self) -> quire_schema::Answer<'_, Option<bytes::Bytes>>  { panic!() } }
use quire_schema::Replicated as _;
fn f1021(a0: quire_client::Client, a1: &str) -> quire_schema::Replicated { <quire_schema::Replicated>::new(a0, a1) }
fn f1022() where quire_schema::Replicated: quire_schema::Database {}
fn f1023() where quire_schema::Replicated: Send + Sync {}
use quire_schema::Tx as _;
fn f1025<'a, X: quire_schema::Tx>(a0: &'a mut X, a1: &'a str, a2: Vec<quire_client::Value>) -> quire_schema::Answer<'a, u64> { <X as quire_schema::Tx>::execute(a0, a1, a2) }
fn f1026<'a, X: quire_schema::Tx>(a0: &'a mut X, a1: &'a str, a2: Vec<quire_client::Value>) -> quire_schema::Answer<'a, quire_client::Rows> { <X as quire_schema::Tx>::query(a0, a1, a2) }
fn f1027<'s, X: quire_schema::Tx>(a0: &'s mut X) -> quire_schema::Answer<'s, ()> { <X as quire_schema::Tx>::exempt(a0) }
fn f1028<'s, X: quire_schema::Tx>(a0: &'s mut X, a1: std::time::Duration) { <X as quire_schema::Tx>::set_statement_timeout(a0, a1) }
fn f1029<'s, X: quire_schema::Tx>(a0: &'s mut X, a1: std::time::Duration) { <X as quire_schema::Tx>::set_patience(a0, a1) }
fn f1030<X: quire_schema::Tx>(a0: Box<X>) -> quire_schema::Answer<'static, ()> { <X as quire_schema::Tx>::commit(a0) }
fn f1031<X: quire_schema::Tx>(a0: Box<X>) -> quire_schema::Answer<'static, ()> { <X as quire_schema::Tx>::rollback(a0) }
struct f1032<X>(X); impl<X> quire_schema::Tx for f1032<X> where Self: Send { fn execute<'a> (&'a mut self, sql : &'a str, params : Vec<quire_client::Value>) -> quire_schema::Answer<'a, u64>  { panic!() } fn query<'a> (&'a mut self, sql : &'a str, params : Vec<quire_client::Value>) -> quire_schema::Answer<'a, quire_client::Rows>  { panic!() } fn commit (self : Box<Self>) -> quire_schema::Answer<'static, ()>  { panic!() } fn rollback (self : Box<Self>) -> quire_schema::Answer<'static, ()>  { panic!() } }
use quire_schema::DatabaseError as _;
fn f1034(it: quire_schema::DatabaseError) { let _: &quire_schema::DatabaseErrorKind = &it.kind; }
fn f1035(it: quire_schema::DatabaseError) { let _: &String = &it.text; }
fn f1036(it: quire_schema::DatabaseError) { let quire_schema::DatabaseError { kind: _, text: _ } = it; }
fn f1037(a0: quire_schema::DatabaseErrorKind, a1: impl Into<String>) -> quire_schema::DatabaseError { <quire_schema::DatabaseError>::new(a0, a1) }
fn f1038(a0: impl Into<String>) -> quire_schema::DatabaseError { <quire_schema::DatabaseError>::refused(a0) }
fn f1039() where quire_schema::DatabaseError: From<quire_client::DriverError> {}
fn f1040() where quire_schema::DatabaseError: From<rusqlite::Error> {}
fn f1041() where quire_schema::DatabaseError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1042() where quire_schema::DatabaseError: Send + Sync {}
use quire_schema::DatabaseErrorKind as _;
fn f1044() { let _: quire_schema::DatabaseErrorKind = quire_schema::DatabaseErrorKind::Busy {  }; }
fn f1045() { let _: quire_schema::DatabaseErrorKind = quire_schema::DatabaseErrorKind::NoLeader {  }; }
fn f1046() { let _: quire_schema::DatabaseErrorKind = quire_schema::DatabaseErrorKind::Lost {  }; }
fn f1047() { let _: quire_schema::DatabaseErrorKind = quire_schema::DatabaseErrorKind::OutcomeUnknown {  }; }
fn f1048() { let _: quire_schema::DatabaseErrorKind = quire_schema::DatabaseErrorKind::Refused {  }; }
fn f1049(it: quire_schema::DatabaseErrorKind) { use quire_schema::DatabaseErrorKind as E; match it { E::Busy { .. } | E::NoLeader { .. } | E::Lost { .. } | E::OutcomeUnknown { .. } | E::Refused { .. } => {} } }
fn f1050() where quire_schema::DatabaseErrorKind: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1051() where quire_schema::DatabaseErrorKind: Send + Sync {}
use quire_schema::Error as _;
fn f1053() { let _: quire_schema::Error = quire_schema::Error::SomeNodesAreBehind {  }; }
fn f1054() { let _: quire_schema::Error = quire_schema::Error::NodeBehind {  }; }
fn f1055() { let _: quire_schema::Error = quire_schema::Error::Inconsistent {  }; }
fn f1056(a0: usize) { let _: quire_schema::Error = quire_schema::Error::GracefulAbort { behind: a0 }; }
fn f1057() { let _: quire_schema::Error = quire_schema::Error::Unclustered {  }; }
fn f1058(a0: u64) { let _: quire_schema::Error = quire_schema::Error::LevelRows { 0: a0 }; }
fn f1059(a0: u64) { let _: quire_schema::Error = quire_schema::Error::UpdatedRows { 0: a0 }; }
fn f1060(a0: u64) { let _: quire_schema::Error = quire_schema::Error::HeartbeatRows { 0: a0 }; }
fn f1061() { let _: quire_schema::Error = quire_schema::Error::NoSuchObject {  }; }
fn f1062() { let _: quire_schema::Error = quire_schema::Error::AlreadyDefined {  }; }
fn f1063() { let _: quire_schema::Error = quire_schema::Error::MoreThanOneNode {  }; }
fn f1064(a0: String) { let _: quire_schema::Error = quire_schema::Error::NotRegistered { 0: a0 }; }
fn f1065() { let _: quire_schema::Error = quire_schema::Error::LocalNodeNotFound {  }; }
fn f1066(a0: u64, a1: u64) { let _: quire_schema::Error = quire_schema::Error::MissingUpdates { from: a0, to: a1 }; }
fn f1067(a0: u64, a1: u64) { let _: quire_schema::Error = quire_schema::Error::MoreRecent { current: a0, expected: a1 }; }
fn f1068(a0: String, a1: u64, a2: u64) { let _: quire_schema::Error = quire_schema::Error::ModuleMoreRecent { module: a0, current: a1, expected: a2 }; }
fn f1069(a0: u64, a1: u64) { let _: quire_schema::Error = quire_schema::Error::UpdateLevel { current: a0, expected: a1 }; }
fn f1070(a0: String, a1: String) { let _: quire_schema::Error = quire_schema::Error::UpdateEdited { module: a0, update: a1 }; }
fn f1071(a0: String, a1: usize, a2: usize, a3: String, a4: quire_schema::DatabaseError) { let _: quire_schema::Error = quire_schema::Error::Statement { file: a0, number: a1, line: a2, statement: a3, cause: a4 }; }
fn f1072(a0: String, a1: String) { let _: quire_schema::Error = quire_schema::Error::SchemaMismatch { cluster: a0, own: a1 }; }
fn f1073(a0: String, a1: String) { let _: quire_schema::Error = quire_schema::Error::ApiMismatch { cluster: a0, own: a1 }; }
fn f1074() { let _: quire_schema::Error = quire_schema::Error::NotClustered {  }; }
fn f1075(a0: String) { let _: quire_schema::Error = quire_schema::Error::NameTaken { 0: a0 }; }
fn f1076(a0: String) { let _: quire_schema::Error = quire_schema::Error::AddressTaken { 0: a0 }; }
fn f1077() { let _: quire_schema::Error = quire_schema::Error::ExclusiveTimeout {  }; }
fn f1078() { let _: quire_schema::Error = quire_schema::Error::NotOpen {  }; }
fn f1079() { let _: quire_schema::Error = quire_schema::Error::Cancelled {  }; }
fn f1080(a0: String, a1: Box<quire_schema::Error>) { let _: quire_schema::Error = quire_schema::Error::Context { what: a0, cause: a1 }; }
fn f1081(a0: Box<quire_schema::Error>, a1: quire_schema::DatabaseError) { let _: quire_schema::Error = quire_schema::Error::Rollback { error: a0, rollback: a1 }; }
fn f1082(a0: Box<quire_schema::Error>) { let _: quire_schema::Error = quire_schema::Error::Retries { 0: a0 }; }
fn f1083(a0: quire_schema::DatabaseError) { let _: quire_schema::Error = quire_schema::Error::Database { 0: a0 }; }
fn f1084(a0: String) { let _: quire_schema::Error = quire_schema::Error::File { 0: a0 }; }
fn f1085(a0: String) { let _: quire_schema::Error = quire_schema::Error::Other { 0: a0 }; }
fn f1086(it: quire_schema::Error) { use quire_schema::Error as E; match it { E::SomeNodesAreBehind { .. } | E::NodeBehind { .. } | E::Inconsistent { .. } | E::GracefulAbort { .. } | E::Unclustered { .. } | E::LevelRows { .. } | E::UpdatedRows { .. } | E::HeartbeatRows { .. } | E::NoSuchObject { .. } | E::AlreadyDefined { .. } | E::MoreThanOneNode { .. } | E::NotRegistered { .. } | E::LocalNodeNotFound { .. } | E::MissingUpdates { .. } | E::MoreRecent { .. } | E::ModuleMoreRecent { .. } | E::UpdateLevel { .. } | E::UpdateEdited { .. } | E::Statement { .. } | E::SchemaMismatch { .. } | E::ApiMismatch { .. } | E::NotClustered { .. } | E::NameTaken { .. } | E::AddressTaken { .. } | E::ExclusiveTimeout { .. } | E::NotOpen { .. } | E::Cancelled { .. } | E::Context { .. } | E::Rollback { .. } | E::Retries { .. } | E::Database { .. } | E::File { .. } | E::Other { .. } => {} } }
fn f1087(a0: impl Into<String>) -> quire_schema::Error { <quire_schema::Error>::other(a0) }
fn f1088(a0: quire_schema::Error, a1: impl Into<String>) -> quire_schema::Error { <quire_schema::Error>::context(a0, a1) }
fn f1089(a0: quire_schema::Error, a1: impl Into<String>) -> quire_schema::Error { <quire_schema::Error>::within(a0, a1) }
fn f1090<'s>(a0: &'s quire_schema::Error) -> &'s quire_schema::Error { <quire_schema::Error>::root(a0) }
fn f1091<'s>(a0: &'s quire_schema::Error) -> bool { <quire_schema::Error>::is_transient(a0) }
fn f1092<'s>(a0: &'s quire_schema::Error) -> bool { <quire_schema::Error>::is_outcome_unknown(a0) }
fn f1093<'s>(a0: &'s quire_schema::Error) -> bool { <quire_schema::Error>::is_retries(a0) }
fn f1094<'s>(a0: &'s quire_schema::Error) -> quire_base::Fate { <quire_schema::Error>::fate(a0) }
fn f1095() where quire_schema::Error: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1096() where quire_schema::Error: Send + Sync {}
use quire_schema::foreign_keys_switch as _;
use quire_schema::Registration as _;
fn f1099(it: quire_schema::Registration) { let _: &u64 = &it.id; }
fn f1100(it: quire_schema::Registration) { let _: &String = &it.name; }
fn f1101(it: quire_schema::Registration) { let _: &String = &it.address; }
fn f1102(it: quire_schema::Registration) { let quire_schema::Registration { id: _, name: _, address: _ } = it; }
fn f1103() where quire_schema::Registration: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1104() where quire_schema::Registration: Send + Sync {}
use quire_schema::accept as _;
async fn f1106(a0: &mut dyn quire_schema::Tx, a1: &quire_schema::Registration, a2: &quire_schema::Level) -> Result<(), quire_schema::Error> { quire_schema::accept(a0, a1, a2).await }
use quire_schema::ApiExtensions as _;
fn f1108<'s, X: quire_schema::ApiExtensions>(a0: &'s X) -> u64 { <X as quire_schema::ApiExtensions>::count(a0) }
fn f1109<'s, X: quire_schema::ApiExtensions>(a0: &'s X) -> Option<Vec<String>> { <X as quire_schema::ApiExtensions>::names(a0) }
struct f1110<X>(X); impl<X> quire_schema::ApiExtensions for f1110<X> where Self: Send + Sync + 'static { fn count (&self) -> u64  { panic!() } }
use quire_schema::BasicApiExtensions as _;
fn f1112(it: quire_schema::BasicApiExtensions) { let _: &u64 = &it.0; }
fn f1113(it: quire_schema::BasicApiExtensions) { let quire_schema::BasicApiExtensions { 0: _ } = it; }
fn f1114() where quire_schema::BasicApiExtensions: quire_schema::ApiExtensions {}
fn f1115() where quire_schema::BasicApiExtensions: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1116() where quire_schema::BasicApiExtensions: Send + Sync {}
use quire_schema::Detail as _;
fn f1118(it: quire_schema::Detail) { let _: &std::collections::BTreeMap<String, u64> = &it.modules; }
fn f1119(it: quire_schema::Detail) { let _: &Option<Vec<String>> = &it.extensions; }
fn f1120(it: quire_schema::Detail) { let quire_schema::Detail { modules: _, extensions: _ } = it; }
fn f1121() where quire_schema::Detail: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1122() where quire_schema::Detail: Send + Sync {}
use quire_schema::Extensions as _;
fn f1124() -> quire_schema::Extensions { <quire_schema::Extensions>::new() }
fn f1125<'s, N: AsRef<str>>(a0: &'s mut quire_schema::Extensions, a1: impl IntoIterator<Item = N>) -> Result<(), quire_schema::Error> { <quire_schema::Extensions>::register::<N>(a0, a1) }
fn f1126<'s, N: AsRef<str>>(a0: &'s mut quire_schema::Extensions, a1: impl IntoIterator<Item = N>) -> Result<(), quire_schema::Error> { <quire_schema::Extensions>::register_internal::<N>(a0, a1) }
fn f1127<'s>(a0: &'s quire_schema::Extensions, a1: &str) -> bool { <quire_schema::Extensions>::has(a0, a1) }
fn f1128() where quire_schema::Extensions: quire_schema::ApiExtensions {}
fn f1129() where quire_schema::Extensions: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1130() where quire_schema::Extensions: Send + Sync {}
use quire_schema::Level as _;
fn f1132(it: quire_schema::Level) { let _: &u64 = &it.schema; }
fn f1133(it: quire_schema::Level) { let _: &u64 = &it.api_extensions; }
fn f1134(it: quire_schema::Level) { let _: &Option<quire_schema::Detail> = &it.detail; }
fn f1135(it: quire_schema::Level) { let quire_schema::Level { schema: _, api_extensions: _, detail: _ } = it; }
fn f1136(a0: u64, a1: u64) -> quire_schema::Level { <quire_schema::Level>::pair(a0, a1) }
fn f1137(a0: std::collections::BTreeMap<String, u64>, a1: &dyn quire_schema::ApiExtensions) -> quire_schema::Level { <quire_schema::Level>::of(a0, a1) }
fn f1138<'s>(a0: &'s quire_schema::Level, a1: &quire_schema::Level) -> Option<std::cmp::Ordering> { <quire_schema::Level>::compare(a0, a1) }
fn f1139() where quire_schema::Level: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1140() where quire_schema::Level: Send + Sync {}
use quire_schema::Gate as _;
fn f1142() { let _: quire_schema::Gate = quire_schema::Gate::Starting {  }; }
fn f1143(a0: tokio::time::Instant) { let _: quire_schema::Gate = quire_schema::Gate::Migrating { 0: a0 }; }
fn f1144() { let _: quire_schema::Gate = quire_schema::Gate::Ready {  }; }
fn f1145(a0: usize) { let _: quire_schema::Gate = quire_schema::Gate::Waiting { 0: a0 }; }
fn f1146() { let _: quire_schema::Gate = quire_schema::Gate::Behind {  }; }
fn f1147() { let _: quire_schema::Gate = quire_schema::Gate::Inconsistent {  }; }
fn f1148(a0: String) { let _: quire_schema::Gate = quire_schema::Gate::Failed { 0: a0 }; }
fn f1149(it: quire_schema::Gate) { use quire_schema::Gate as E; match it { E::Starting { .. } | E::Migrating { .. } | E::Ready { .. } | E::Waiting { .. } | E::Behind { .. } | E::Inconsistent { .. } | E::Failed { .. } => {} } }
fn f1150() where quire_schema::Gate: std::fmt::Display {}
fn f1151() where quire_schema::Gate: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1152() where quire_schema::Gate: Send + Sync {}
use quire_schema::NodeStatus as _;
fn f1154() { let _: quire_schema::NodeStatus = quire_schema::NodeStatus::Online {  }; }
fn f1155(a0: std::time::Duration) { let _: quire_schema::NodeStatus = quire_schema::NodeStatus::Migrating { 0: a0 }; }
fn f1156(a0: std::time::Duration) { let _: quire_schema::NodeStatus = quire_schema::NodeStatus::Offline { 0: a0 }; }
fn f1157() { let _: quire_schema::NodeStatus = quire_schema::NodeStatus::Blocked {  }; }
fn f1158() { let _: quire_schema::NodeStatus = quire_schema::NodeStatus::NeedsUpgrade {  }; }
fn f1159() { let _: quire_schema::NodeStatus = quire_schema::NodeStatus::Broken {  }; }
fn f1160(it: quire_schema::NodeStatus) { use quire_schema::NodeStatus as E; match it { E::Online { .. } | E::Migrating { .. } | E::Offline { .. } | E::Blocked { .. } | E::NeedsUpgrade { .. } | E::Broken { .. } => {} } }
fn f1161() where quire_schema::NodeStatus: std::fmt::Display {}
fn f1162<'s>(a0: &'s quire_schema::NodeStatus) -> String { <quire_schema::NodeStatus>::message(a0) }
fn f1163(a0: &[quire_schema::nodes::NodeRow], a1: i64, a2: std::time::Duration) -> Vec<quire_schema::NodeStatus> { <quire_schema::NodeStatus>::of(a0, a1, a2) }
fn f1164() where quire_schema::NodeStatus: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1165() where quire_schema::NodeStatus: Send + Sync {}
use quire_schema::Notify as _;
fn f1167<'a, X: quire_schema::Notify>(a0: &'a X, a1: &'a quire_schema::nodes::NodeRow) -> futures::future::BoxFuture<'a, Result<(), String>> { <X as quire_schema::Notify>::upgraded(a0, a1) }
struct f1168<X>(X); impl<X> quire_schema::Notify for f1168<X> where Self: Send + Sync + 'static { fn upgraded<'a> (&'a self, peer : &'a quire_schema::nodes::NodeRow) -> futures::future::BoxFuture<'a, Result<(), String>>  { panic!() } }
use quire_schema::Polling as _;
fn f1170(a0: std::sync::Arc<dyn quire_schema::Database>, a1: std::sync::Arc<dyn quire_schema::Sleeper>, a2: std::time::Duration) -> quire_schema::Polling { <quire_schema::Polling>::new(a0, a1, a2) }
fn f1171() where quire_schema::Polling: quire_schema::Watch {}
fn f1172() where quire_schema::Polling: Send + Sync {}
use quire_schema::Signal as _;
fn f1174<'s>(a0: &'s quire_schema::Signal) { <quire_schema::Signal>::notify(a0) }
fn f1175() where quire_schema::Signal: quire_schema::Watch {}
fn f1176() where quire_schema::Signal: std::fmt::Debug + Default {}
fn f1177() where quire_schema::Signal: Send + Sync {}
use quire_schema::WaitOptions as _;
fn f1179(it: quire_schema::WaitOptions) { let _: &quire_schema::WhenBehind = &it.when_behind; }
fn f1180(it: quire_schema::WaitOptions) { let _: &Option<std::time::Duration> = &it.recheck; }
fn f1181(it: quire_schema::WaitOptions) { let _: &tokio_util::sync::CancellationToken = &it.cancel; }
fn f1182(it: quire_schema::WaitOptions) { let quire_schema::WaitOptions { when_behind: _, recheck: _, cancel: _ } = it; }
fn f1183() where quire_schema::WaitOptions: Clone + std::fmt::Debug + Default {}
fn f1184() where quire_schema::WaitOptions: Send + Sync {}
use quire_schema::Watch as _;
fn f1186<'s, X: quire_schema::Watch>(a0: &'s X) -> u64 { <X as quire_schema::Watch>::version(a0) }
fn f1187<'s, X: quire_schema::Watch>(a0: &'s X, a1: u64) -> futures::future::BoxFuture<'s, ()> { <X as quire_schema::Watch>::changed(a0, a1) }
struct f1188<X>(X); impl<X> quire_schema::Watch for f1188<X> where Self: Send + Sync { fn version (&self) -> u64  { panic!() } fn changed (&self, seen : u64) -> futures::future::BoxFuture<'_, ()>  { panic!() } }
use quire_schema::WhenBehind as _;
fn f1190() { let _: quire_schema::WhenBehind = quire_schema::WhenBehind::Exit {  }; }
fn f1191() { let _: quire_schema::WhenBehind = quire_schema::WhenBehind::Wait {  }; }
fn f1192(it: quire_schema::WhenBehind) { use quire_schema::WhenBehind as E; match it { E::Exit { .. } | E::Wait { .. } => {} } }
fn f1193() where quire_schema::WhenBehind: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f1194() where quire_schema::WhenBehind: Send + Sync {}
use quire_schema::PATCH_FILE as _;
fn f1196() { let _: &&str = &quire_schema::PATCH_FILE; }
use quire_schema::UNCLUSTERED as _;
fn f1198() { let _: &&str = &quire_schema::UNCLUSTERED; }
use quire_schema::Cluster as _;
fn f1200() -> quire_schema::Builder { <quire_schema::Cluster>::builder() }
fn f1201<'s>(a0: &'s quire_schema::Cluster, a1: std::sync::Arc<dyn quire_client::ServerStore>, a2: quire_client::Options) -> Result<(), quire_schema::Error> { <quire_schema::Cluster>::open(a0, a1, a2) }
async fn f1202<'s>(a0: &'s quire_schema::Cluster) { <quire_schema::Cluster>::close(a0).await }
fn f1203<'s>(a0: &'s quire_schema::Cluster) -> Result<std::sync::Arc<dyn quire_schema::Database>, quire_schema::Error> { <quire_schema::Cluster>::database(a0) }
fn f1204<'s>(a0: &'s quire_schema::Cluster) -> Result<quire_schema::Schema, quire_schema::Error> { <quire_schema::Cluster>::schema(a0) }
fn f1205<'s>(a0: &'s quire_schema::Cluster) -> Result<u64, quire_schema::Error> { <quire_schema::Cluster>::schema_version(a0) }
fn f1206<'s>(a0: &'s quire_schema::Cluster) -> Result<quire_schema::Level, quire_schema::Error> { <quire_schema::Cluster>::level(a0) }
fn f1207<'s>(a0: &'s quire_schema::Cluster) -> Option<u64> { <quire_schema::Cluster>::node_id(a0) }
fn f1208<'s>(a0: &'s quire_schema::Cluster) -> tokio::sync::watch::Receiver<quire_schema::Gate> { <quire_schema::Cluster>::gate(a0) }
async fn f1209<'s>(a0: &'s quire_schema::Cluster, a1: &str, a2: &std::path::Path) -> Result<quire_schema::Status, quire_schema::Error> { <quire_schema::Cluster>::ensure_schema(a0, a1, a2).await }
async fn f1210<'s>(a0: &'s quire_schema::Cluster, a1: &str, a2: &std::path::Path, a3: &dyn quire_schema::Watch, a4: &quire_schema::WaitOptions) -> Result<(), quire_schema::Error> { <quire_schema::Cluster>::wait_ready(a0, a1, a2, a3, a4).await }
async fn f1211<'s>(a0: &'s quire_schema::Cluster, a1: &str, a2: &std::path::Path, a3: std::time::Duration) -> Result<u64, quire_schema::Error> { <quire_schema::Cluster>::start(a0, a1, a2, a3).await }
async fn f1212<'s>(a0: &'s quire_schema::Cluster, a1: std::time::Duration) -> Result<(), quire_schema::Error> { <quire_schema::Cluster>::connect(a0, a1).await }
async fn f1213<'s, T, F>(a0: &'s quire_schema::Cluster, a1: impl FnMut (quire_schema::Work) -> F) -> Result<T, quire_schema::Error> where F : Future<Output = Result<T, quire_schema::Error>> { <quire_schema::Cluster>::transaction::<T, F>(a0, a1).await }
async fn f1214<'s>(a0: &'s quire_schema::Cluster) -> Result<quire_schema::Exclusive, quire_schema::Error> { <quire_schema::Cluster>::enter_exclusive(a0).await }
fn f1215() where quire_schema::Cluster: Clone {}
fn f1216() where quire_schema::Cluster: Send + Sync {}
use quire_schema::Exclusive as _;
async fn f1218<T, F>(a0: quire_schema::Exclusive, a1: impl FnMut (quire_schema::Work) -> F) -> Result<T, quire_schema::Error> where F : Future<Output = Result<T, quire_schema::Error>> { <quire_schema::Exclusive>::exit::<T, F>(a0, a1).await }
fn f1219() where quire_schema::Exclusive: Send + Sync {}
use quire_schema::Status as _;
fn f1221() { let _: quire_schema::Status = quire_schema::Status::Ready {  }; }
fn f1222(a0: usize) { let _: quire_schema::Status = quire_schema::Status::Waiting { 0: a0 }; }
fn f1223(it: quire_schema::Status) { use quire_schema::Status as E; match it { E::Ready { .. } | E::Waiting { .. } => {} } }
fn f1224() where quire_schema::Status: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1225() where quire_schema::Status: Send + Sync {}
use quire_schema::OLD_NAMES_QUERY as _;
use quire_schema::with_present_names as _;
async fn f1228(a0: Box<dyn quire_schema::Tx>) -> Result<Box<dyn quire_schema::Tx>, quire_schema::Error> { quire_schema::with_present_names(a0).await }
use quire_schema::EXTENSIONS as _;
fn f1230() { let _: &&str = &quire_schema::EXTENSIONS; }
use quire_schema::MODULE as _;
fn f1232() { let _: &&str = &quire_schema::MODULE; }
use quire_schema::read_extensions as _;
fn f1234(a0: &std::path::Path) -> Result<quire_schema::Extensions, quire_schema::Error> { quire_schema::read_extensions(a0) }
use quire_schema::stray_extensions as _;
fn f1236(a0: &std::path::Path) -> Vec<String> { quire_schema::stray_extensions(a0) }
use quire_schema::Change as _;
fn f1238() { let _: quire_schema::Change = quire_schema::Change::Patch {  }; }
fn f1239() { let _: quire_schema::Change = quire_schema::Change::Fresh {  }; }
fn f1240(a0: u64) { let _: quire_schema::Change = quire_schema::Change::Update { 0: a0 }; }
fn f1241(it: quire_schema::Change) { use quire_schema::Change as E; match it { E::Patch { .. } | E::Fresh { .. } | E::Update { .. } => {} } }
fn f1242() where quire_schema::Change: std::fmt::Display {}
fn f1243() where quire_schema::Change: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1244() where quire_schema::Change: Send + Sync {}
use quire_schema::Check as _;
fn f1246(it: quire_schema::Check) { let _: std::sync::Arc<dyn for<'t> Fn (u64, &'t mut dyn quire_schema::Tx) -> futures::future::BoxFuture<'t, Result<(), quire_schema::Error>> + Send + Sync> = it; }
use quire_schema::Finish as _;
fn f1248(it: quire_schema::Finish) { let _: quire_schema::Check = it; }
use quire_schema::Hook as _;
fn f1250(it: quire_schema::Hook) { let _: std::sync::Arc<dyn for<'t> Fn (quire_schema::Change, &'t mut dyn quire_schema::Tx) -> futures::future::BoxFuture<'t, Result<(), quire_schema::Error>> + Send + Sync> = it; }
use quire_schema::Module as _;
fn f1252(a0: &str, a1: &std::path::Path) -> Result<quire_schema::Module, quire_schema::Error> { <quire_schema::Module>::read(a0, a1) }
fn f1253(a0: &str) -> quire_schema::Module { <quire_schema::Module>::new(a0) }
fn f1254<N: AsRef<str>, T: AsRef<str>>(a0: &str, a1: impl IntoIterator<Item = (N, T)>) -> Result<quire_schema::Module, quire_schema::Error> { <quire_schema::Module>::files::<N, T>(a0, a1) }
fn f1255(a0: &str, a1: impl IntoIterator<Item = (u64, quire_schema::Update)>) -> Result<quire_schema::Module, quire_schema::Error> { <quire_schema::Module>::numbered(a0, a1) }
fn f1256(a0: quire_schema::Module, a1: u64) -> quire_schema::Module { <quire_schema::Module>::with_baseline(a0, a1) }
fn f1257<'s>(a0: &'s quire_schema::Module) -> &'s str { <quire_schema::Module>::name(a0) }
fn f1258<'s>(a0: &'s mut quire_schema::Module, a1: quire_schema::Update) { <quire_schema::Module>::add(a0, a1) }
fn f1259<'s>(a0: &'s quire_schema::Module) -> u64 { <quire_schema::Module>::len(a0) }
fn f1260<'s>(a0: &'s quire_schema::Module) -> bool { <quire_schema::Module>::is_empty(a0) }
fn f1261<'s>(a0: &'s quire_schema::Module) -> &'s [quire_schema::Update] { <quire_schema::Module>::updates(a0) }
fn f1262() where quire_schema::Module: Clone + std::fmt::Debug {}
fn f1263() where quire_schema::Module: Send + Sync {}
use quire_schema::Schema as _;
async fn f1265<'s>(a0: &'s quire_schema::Schema, a1: &dyn quire_schema::Database) -> Result<String, quire_schema::Error> { <quire_schema::Schema>::dump(a0, a1).await }
async fn f1266<'s>(a0: &'s quire_schema::Schema, a1: u64, a2: impl for<'t> FnOnce (&'t mut dyn quire_schema::Tx) -> futures::future::BoxFuture<'t, Result<(), quire_schema::Error>>) -> Result<quire_schema::Local, quire_schema::Error> { <quire_schema::Schema>::exercise_update(a0, a1, a2).await }
fn f1267() -> quire_schema::Schema { <quire_schema::Schema>::new() }
fn f1268(a0: impl IntoIterator<Item = quire_schema::Module>) -> Result<quire_schema::Schema, quire_schema::Error> { <quire_schema::Schema>::of(a0) }
fn f1269<'s>(a0: &'s mut quire_schema::Schema, a1: quire_schema::Module) -> Result<(), quire_schema::Error> { <quire_schema::Schema>::add_module(a0, a1) }
fn f1270<'s>(a0: &'s mut quire_schema::Schema, a1: quire_schema::Update) { <quire_schema::Schema>::add(a0, a1) }
fn f1271<'s>(a0: &'s quire_schema::Schema) -> u64 { <quire_schema::Schema>::len(a0) }
fn f1272<'s>(a0: &'s quire_schema::Schema) -> bool { <quire_schema::Schema>::is_empty(a0) }
fn f1273<'s>(a0: &'s quire_schema::Schema) -> std::collections::BTreeMap<String, u64> { <quire_schema::Schema>::versions(a0) }
fn f1274<'s>(a0: &'s mut quire_schema::Schema, a1: u64) -> Vec<quire_schema::Update> { <quire_schema::Schema>::trim(a0, a1) }
fn f1275<'s>(a0: &'s mut quire_schema::Schema, a1: impl Into<String>) { <quire_schema::Schema>::fresh(a0, a1) }
fn f1276<'s>(a0: &'s mut quire_schema::Schema, a1: std::sync::Arc<dyn quire_disk::Disk>, a2: &str, a3: impl Into<String>) { <quire_schema::Schema>::file(a0, a1, a2, a3) }
fn f1277<'s>(a0: &'s mut quire_schema::Schema) { <quire_schema::Schema>::strict(a0) }
fn f1278<'s>(a0: &'s mut quire_schema::Schema, a1: quire_schema::Check) { <quire_schema::Schema>::check(a0, a1) }
fn f1279<'s>(a0: &'s mut quire_schema::Schema, a1: quire_schema::Hook) { <quire_schema::Schema>::hook(a0, a1) }
fn f1280<'s>(a0: &'s mut quire_schema::Schema, a1: quire_schema::Finish) { <quire_schema::Schema>::finish(a0, a1) }
async fn f1281<'s>(a0: &'s quire_schema::Schema, a1: &dyn quire_schema::Database) -> Result<u64, quire_schema::Error> { <quire_schema::Schema>::ensure(a0, a1).await }
fn f1282() where quire_schema::Schema: Clone + Default {}
fn f1283() where quire_schema::Schema: Send + Sync {}
use quire_schema::Update as _;
fn f1285(a0: &str, a1: &str) -> quire_schema::Update { <quire_schema::Update>::sql(a0, a1) }
fn f1286(a0: &str, a1: impl for<'t> Fn (&'t mut dyn quire_schema::Tx) -> futures::future::BoxFuture<'t, Result<(), quire_schema::Error>> + Send + Sync + 'static) -> quire_schema::Update { <quire_schema::Update>::function(a0, a1) }
fn f1287<'s>(a0: &'s quire_schema::Update) -> &'s str { <quire_schema::Update>::name(a0) }
fn f1288() where quire_schema::Update: std::fmt::Debug {}
fn f1289() where quire_schema::Update: Clone {}
fn f1290() where quire_schema::Update: Send + Sync {}
use quire_schema::script as _;
async fn f1292(a0: &mut dyn quire_schema::Tx, a1: &str, a2: &str) -> Result<(), quire_schema::Error> { quire_schema::script(a0, a1, a2).await }
use quire_schema::stray_files as _;
fn f1294(a0: &std::path::Path) -> Result<Vec<String>, quire_schema::Error> { quire_schema::stray_files(a0) }
use quire_store::log as _;
use quire_store::pages as _;
use quire_text::read as _;
fn f1298(a0: &std::path::Path) -> std::io::Result<String> { quire_text::read(a0) }
use quire_text::read_lines as _;
fn f1300(a0: &std::path::Path) -> std::io::Result<String> { quire_text::read_lines(a0) }
use quire_text::decode as _;
fn f1302(a0: &[u8]) -> std::io::Result<std::borrow::Cow<'_, str>> { quire_text::decode(a0) }
use quire_text::tidy as _;
fn f1304(a0: &str) -> String { quire_text::tidy(a0) }
use quire_text::is_invisible as _;
fn f1306(a0: char) -> bool { quire_text::is_invisible(a0) }
use quire_text::Line as _;
fn f1308<'s>(a0: &'s mut quire_text::Line, a1: &[u8]) { <quire_text::Line>::pass(a0, a1) }
fn f1309(a0: quire_text::Line) -> u64 { <quire_text::Line>::number(a0) }
fn f1310() where quire_text::Line: Clone + Copy + std::fmt::Debug + Default {}
fn f1311() where quire_text::Line: Send + Sync {}
use quire_text::Reader as _;
fn f1313<R: std::io::Read>(a0: R) -> quire_text::Reader<R> { <quire_text::Reader<R>>::new(a0) }
fn f1314<R: std::io::Read>(a0: R, a1: Option<&'static encoding_rs::Encoding>) -> quire_text::Reader<R> { <quire_text::Reader<R>>::with_encoding(a0, a1) }
fn f1315<'s, R: std::io::Read>(a0: &'s quire_text::Reader<R>) -> &'static encoding_rs::Encoding { <quire_text::Reader<R>>::encoding(a0) }
use quire_text::Encoding as _;
use quire::access as _;
use quire::backup as _;
use quire::cli as _;
use quire::member as _;
use quire::metrics as _;
use quire::node as _;
use quire::raft as _;
use quire::server as _;
use quire::sqlite as _;
use quire::tls as _;
use quire::base as _;
use quire::disk as _;
use quire::log as _;
use quire::pages as _;
use quire::codec as _;
use quire::client as _;
use quire::driver as _;
use quire::params as _;
use quire::wire as _;
use quire::cluster as _;
use quire::schema as _;
use quire_backup::archive::Backup as _;
fn f1339(it: quire_backup::archive::Backup) { let _: &quire_backup::Place = &it.file; }
fn f1340(it: quire_backup::archive::Backup) { let _: &std::time::SystemTime = &it.taken; }
fn f1341(it: quire_backup::archive::Backup) { let _: &u64 = &it.version; }
fn f1342(it: quire_backup::archive::Backup) { let _: &u64 = &it.bytes; }
fn f1343(it: quire_backup::archive::Backup) { let quire_backup::archive::Backup { file: _, taken: _, version: _, bytes: _ } = it; }
fn f1344() where quire_backup::archive::Backup: Send + Sync {}
use quire_backup::archive::Found as _;
fn f1346(it: quire_backup::archive::Found) { let _: &quire_backup::archive::Backup = &it.backup; }
fn f1347(it: quire_backup::archive::Found) { let _: &anyhow::Result<quire_backup::Header> = &it.header; }
fn f1348(it: quire_backup::archive::Found) { let quire_backup::archive::Found { backup: _, header: _ } = it; }
fn f1349() where quire_backup::archive::Found: Send + Sync {}
use quire_backup::archive::databases as _;
async fn f1351(a0: &quire_backup::Place) -> anyhow::Result<Vec<quire_base::DatabaseName>> { quire_backup::archive::databases(a0).await }
use quire_backup::archive::backups as _;
async fn f1353(a0: &quire_backup::Place, a1: &quire_base::DatabaseName) -> anyhow::Result<Vec<quire_backup::archive::Backup>> { quire_backup::archive::backups(a0, a1).await }
use quire_backup::archive::survey as _;
fn f1355<'a>(a0: &'a quire_backup::Place, a1: &'a quire_base::DatabaseName) -> futures::future::BoxFuture<'a, anyhow::Result<Vec<quire_backup::archive::Found>>> { quire_backup::archive::survey(a0, a1) }
use quire_backup::archive::add as _;
async fn f1357(a0: &quire_backup::Place, a1: &mut quire_backup::Header, a2: impl futures::Stream<Item = anyhow::Result<bytes::Bytes>>, a3: Option<u64>) -> anyhow::Result<(quire_backup::Place, u64)> { quire_backup::archive::add(a0, a1, a2, a3).await }
use quire_backup::archive::add_after as _;
fn f1359<'a>(a0: &'a quire_backup::Place, a1: &'a [quire_backup::archive::Found], a2: &'a mut quire_backup::Header, a3: futures::stream::BoxStream<'a, anyhow::Result<bytes::Bytes>>, a4: &'a quire_backup::encryption::Recipients) -> futures::future::BoxFuture<'a, anyhow::Result<(quire_backup::Place, u64)>> { quire_backup::archive::add_after(a0, a1, a2, a3, a4) }
use quire_backup::archive::probe as _;
fn f1361<'a>(a0: &'a quire_backup::Place, a1: &'a str) -> futures::future::BoxFuture<'a, anyhow::Result<()>> { quire_backup::archive::probe(a0, a1) }
use quire_backup::destination::plain as _;
fn f1363(a0: &str) -> String { quire_backup::destination::plain(a0) }
use quire_backup::destination::find_same as _;
async fn f1365(a0: &str, a1: Vec<String>) -> Vec<bool> { quire_backup::destination::find_same(a0, a1).await }
use quire_backup::encryption::SUFFIX as _;
fn f1367() { let _: &&str = &quire_backup::encryption::SUFFIX; }
use quire_backup::encryption::KeyError as _;
fn f1369() where quire_backup::encryption::KeyError: std::fmt::Debug + std::error::Error {}
fn f1370() where quire_backup::encryption::KeyError: Send + Sync {}
use quire_backup::encryption::Recipients as _;
fn f1372(a0: &[String]) -> anyhow::Result<quire_backup::encryption::Recipients> { <quire_backup::encryption::Recipients>::parse(a0) }
fn f1373<'s>(a0: &'s quire_backup::encryption::Recipients) -> bool { <quire_backup::encryption::Recipients>::is_empty(a0) }
fn f1374<'s>(a0: &'s quire_backup::encryption::Recipients) -> &'static str { <quire_backup::encryption::Recipients>::suffix(a0) }
fn f1375() where quire_backup::encryption::Recipients: Clone + Default {}
fn f1376() where quire_backup::encryption::Recipients: Send + Sync {}
use quire_backup::encryption::Identities as _;
fn f1378(a0: &str) -> anyhow::Result<quire_backup::encryption::Identities> { <quire_backup::encryption::Identities>::parse(a0) }
fn f1379() -> (String, String) { <quire_backup::encryption::Identities>::generate() }
fn f1380<'s>(a0: &'s quire_backup::encryption::Identities) -> bool { <quire_backup::encryption::Identities>::is_empty(a0) }
fn f1381() where quire_backup::encryption::Identities: Clone + Default {}
fn f1382() where quire_backup::encryption::Identities: Send + Sync {}
use quire_backup::history::AsOf as _;
fn f1384() { let _: quire_backup::history::AsOf = quire_backup::history::AsOf::Latest {  }; }
fn f1385(a0: u64) { let _: quire_backup::history::AsOf = quire_backup::history::AsOf::Version { 0: a0 }; }
fn f1386(a0: u64) { let _: quire_backup::history::AsOf = quire_backup::history::AsOf::Time { 0: a0 }; }
fn f1387(it: quire_backup::history::AsOf) { use quire_backup::history::AsOf as E; match it { E::Latest { .. } | E::Version { .. } | E::Time { .. } => {} } }
fn f1388() where quire_backup::history::AsOf: std::fmt::Display {}
fn f1389() where quire_backup::history::AsOf: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1390() where quire_backup::history::AsOf: Send + Sync {}
use quire_backup::history::Choice as _;
fn f1392<'a>(it: quire_backup::history::Choice<'a>) { let _: &&'a quire_backup::history::Line = &it.line; }
fn f1393<'a>(it: quire_backup::history::Choice<'a>) { let _: &u64 = &it.version; }
fn f1394<'a>(it: quire_backup::history::Choice<'a>) { let _: &&'a str = &it.database; }
use quire_backup::history::choose as _;
async fn f1396<'a>(a0: &'a [quire_backup::history::Line], a1: &str, a2: quire_backup::history::AsOf, a3: &quire_backup::encryption::Identities) -> anyhow::Result<quire_backup::history::Choice<'a>> { quire_backup::history::choose(a0, a1, a2, a3).await }
use quire_backup::history::Directory as _;
fn f1398(a0: quire_backup::Place) -> futures::future::BoxFuture<'static, anyhow::Result<quire_backup::history::Directory>> { <quire_backup::history::Directory>::list(a0) }
fn f1399<'s>(a0: &'s quire_backup::history::Directory) -> u64 { <quire_backup::history::Directory>::last_run(a0) }
fn f1400<'s>(a0: &'s quire_backup::history::Directory) -> bool { <quire_backup::history::Directory>::has_segments(a0) }
fn f1401<'s>(a0: &'s quire_backup::history::Directory) -> Vec<u64> { <quire_backup::history::Directory>::gaps(a0) }
fn f1402<'s>(a0: &'s quire_backup::history::Directory) -> Vec<quire_backup::history::Line> { <quire_backup::history::Directory>::lines(a0) }
fn f1403<'s>(a0: &'s quire_backup::history::Directory) -> futures::future::BoxFuture<'s, anyhow::Result<Option<quire_backup::history::End>>> { <quire_backup::history::Directory>::end(a0) }
fn f1404(a0: quire_backup::Place, a1: u64, a2: u64) -> futures::future::BoxFuture<'static, anyhow::Result<quire_backup::history::Directory>> { <quire_backup::history::Directory>::expire(a0, a1, a2) }
fn f1405() where quire_backup::history::Directory: Send + Sync {}
use quire_backup::history::End as _;
fn f1407(it: quire_backup::history::End) { let _: &u64 = &it.run; }
fn f1408(it: quire_backup::history::End) { let _: &quire_backup::history::Position = &it.position; }
fn f1409(it: quire_backup::history::End) { let _: &String = &it.database; }
fn f1410(it: quire_backup::history::End) { let _: &String = &it.file; }
fn f1411(it: quire_backup::history::End) { let _: &bool = &it.is_dropped; }
fn f1412(it: quire_backup::history::End) { let quire_backup::history::End { run: _, position: _, database: _, file: _, is_dropped: _ } = it; }
fn f1413() where quire_backup::history::End: Send + Sync {}
use quire_backup::history::Line as _;
fn f1415(it: quire_backup::history::Line) { let _: &String = &it.name; }
fn f1416<'s>(a0: &'s quire_backup::history::Line) -> &'s str { <quire_backup::history::Line>::cluster(a0) }
fn f1417<'s>(a0: &'s quire_backup::history::Line) -> u64 { <quire_backup::history::Line>::last_version(a0) }
fn f1418<'s>(a0: &'s quire_backup::history::Line) -> u64 { <quire_backup::history::Line>::latest_ms(a0) }
fn f1419<'s>(a0: &'s quire_backup::history::Line) -> &'s str { <quire_backup::history::Line>::database(a0) }
fn f1420<'s>(a0: &'s quire_backup::history::Line) -> bool { <quire_backup::history::Line>::is_dropped(a0) }
fn f1421<'s>(a0: &'s quire_backup::history::Line) -> Option<(u64, u64)> { <quire_backup::history::Line>::useful_backup(a0) }
fn f1422() where quire_backup::history::Line: Clone {}
fn f1423() where quire_backup::history::Line: Send + Sync {}
use quire_backup::history::check_mark as _;
async fn f1425(a0: &quire_backup::Place) -> anyhow::Result<()> { quire_backup::history::check_mark(a0).await }
use quire_backup::history::directory_of as _;
fn f1427(a0: &quire_backup::Place, a1: &str, a2: quire_base::DatabaseId) -> quire_backup::Place { quire_backup::history::directory_of(a0, a1, a2) }
use quire_backup::history::lines_of as _;
fn f1429<'a>(a0: &'a quire_backup::Place, a1: Option<&'a str>) -> futures::future::BoxFuture<'a, anyhow::Result<Vec<quire_backup::history::Line>>> { quire_backup::history::lines_of(a0, a1) }
use quire_backup::history::mark as _;
async fn f1431(a0: &quire_backup::Place) -> anyhow::Result<bool> { quire_backup::history::mark(a0).await }
use quire_backup::history::Link as _;
fn f1433(a0: u64) { let _: quire_backup::history::Link = quire_backup::history::Link::Continues { 0: a0 }; }
fn f1434(a0: u64) { let _: quire_backup::history::Link = quire_backup::history::Link::Follows { 0: a0 }; }
fn f1435(a0: u64) { let _: quire_backup::history::Link = quire_backup::history::Link::Gap { 0: a0 }; }
fn f1436(it: quire_backup::history::Link) { use quire_backup::history::Link as E; match it { E::Continues { .. } | E::Follows { .. } | E::Gap { .. } => {} } }
fn f1437() where quire_backup::history::Link: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1438() where quire_backup::history::Link: Send + Sync {}
use quire_backup::history::began_ms as _;
fn f1440(a0: u64) -> u64 { quire_backup::history::began_ms(a0) }
use quire_backup::history::Rebuilt as _;
fn f1442(it: quire_backup::history::Rebuilt) { let _: &tempfile::NamedTempFile = &it.file; }
fn f1443(it: quire_backup::history::Rebuilt) { let _: &u64 = &it.version; }
fn f1444(it: quire_backup::history::Rebuilt) { let _: &u128 = &it.digest; }
fn f1445(it: quire_backup::history::Rebuilt) { let _: &u32 = &it.page_size; }
fn f1446(it: quire_backup::history::Rebuilt) { let _: &u32 = &it.pages; }
fn f1447(it: quire_backup::history::Rebuilt) { let _: &u64 = &it.time_ms; }
fn f1448(it: quire_backup::history::Rebuilt) { let _: &Vec<String> = &it.faults; }
fn f1449() where quire_backup::history::Rebuilt: Send + Sync {}
use quire_backup::history::is_outdated as _;
fn f1451(a0: &anyhow::Error) -> bool { quire_backup::history::is_outdated(a0) }
use quire_backup::history::rebuild as _;
async fn f1453(a0: &quire_backup::history::Line, a1: u64, a2: &quire_backup::encryption::Identities, a3: &std::path::Path) -> anyhow::Result<quire_backup::history::Rebuilt> { quire_backup::history::rebuild(a0, a1, a2, a3).await }
use quire_backup::history::verify as _;
async fn f1455(a0: &mut quire_backup::history::Line, a1: &quire_backup::encryption::Identities, a2: &std::path::Path) -> anyhow::Result<(Vec<String>, bool)> { quire_backup::history::verify(a0, a1, a2).await }
use quire_backup::history::Batch as _;
fn f1457(it: quire_backup::history::Batch) { let _: &quire_backup::history::Position = &it.begin; }
fn f1458(it: quire_backup::history::Batch) { let _: &quire_backup::history::Position = &it.end; }
fn f1459(it: quire_backup::history::Batch) { let _: &u64 = &it.pages; }
fn f1460(a0: quire_backup::history::Position) -> quire_backup::history::Batch { <quire_backup::history::Batch>::after(a0) }
fn f1461<'s>(a0: &'s quire_backup::history::Batch) -> bool { <quire_backup::history::Batch>::is_empty(a0) }
fn f1462<'s>(a0: &'s quire_backup::history::Batch) -> bool { <quire_backup::history::Batch>::is_full(a0) }
fn f1463<'s>(a0: &'s quire_backup::history::Batch, a1: &quire_store::pages::DeltaHeader) -> bool { <quire_backup::history::Batch>::is_followed_by(a0, a1) }
fn f1464<'s>(a0: &'s mut quire_backup::history::Batch, a1: u64) { <quire_backup::history::Batch>::pass_time(a0, a1) }
fn f1465<'s>(a0: &'s mut quire_backup::history::Batch, a1: &quire_store::pages::DeltaHeader, a2: &[u8], a3: Option<u64>) { <quire_backup::history::Batch>::push(a0, a1, a2, a3) }
fn f1466<'s>(a0: &'s mut quire_backup::history::Batch, a1: &quire_store::pages::DeltaHeader, a2: &[u8], a3: Option<u64>) { <quire_backup::history::Batch>::note(a0, a1, a2, a3) }
fn f1467() where quire_backup::history::Batch: Send + Sync {}
use quire_backup::history::Commit as _;
fn f1469(it: quire_backup::history::Commit) { let _: &u64 = &it.version; }
fn f1470(it: quire_backup::history::Commit) { let _: &u64 = &it.time_ms; }
fn f1471(it: quire_backup::history::Commit) { let _: &u32 = &it.pages; }
fn f1472(it: quire_backup::history::Commit) { let _: &bool = &it.changes_schema; }
fn f1473(it: quire_backup::history::Commit) { let quire_backup::history::Commit { version: _, time_ms: _, pages: _, changes_schema: _ } = it; }
fn f1474() where quire_backup::history::Commit: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f1475() where quire_backup::history::Commit: Send + Sync {}
use quire_backup::history::Position as _;
fn f1477(it: quire_backup::history::Position) { let _: &u64 = &it.version; }
fn f1478(it: quire_backup::history::Position) { let _: &u128 = &it.digest; }
fn f1479(it: quire_backup::history::Position) { let _: &(u64, u64) = &it.delta; }
fn f1480(it: quire_backup::history::Position) { let _: &usize = &it.page_size; }
fn f1481(it: quire_backup::history::Position) { let _: &[u8 ; 4] = &it.cookie; }
fn f1482(it: quire_backup::history::Position) { let _: &quire_backup::history::Time = &it.time; }
fn f1483(it: quire_backup::history::Position) { let _: &u64 = &it.index; }
fn f1484(it: quire_backup::history::Position) { let _: &u64 = &it.replay; }
fn f1485(it: quire_backup::history::Position) { let quire_backup::history::Position { version: _, digest: _, delta: _, page_size: _, cookie: _, time: _, index: _, replay: _ } = it; }
fn f1486() where quire_backup::history::Position: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f1487() where quire_backup::history::Position: Send + Sync {}
use quire_backup::history::Time as _;
fn f1489(it: quire_backup::history::Time) { let _: &u64 = &it.ms; }
fn f1490(it: quire_backup::history::Time) { let _: &bool = &it.is_known; }
fn f1491(it: quire_backup::history::Time) { let quire_backup::history::Time { ms: _, is_known: _ } = it; }
fn f1492() where quire_backup::history::Time: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f1493() where quire_backup::history::Time: Send + Sync {}
use quire_backup::history::Span as _;
fn f1495(it: quire_backup::history::Span) { let _: &String = &it.line; }
fn f1496(it: quire_backup::history::Span) { let _: &String = &it.database; }
fn f1497(it: quire_backup::history::Span) { let _: &u64 = &it.first_version; }
fn f1498(it: quire_backup::history::Span) { let _: &u64 = &it.first_ms; }
fn f1499(it: quire_backup::history::Span) { let _: &u64 = &it.last_version; }
fn f1500(it: quire_backup::history::Span) { let _: &u64 = &it.last_ms; }
fn f1501(it: quire_backup::history::Span) { let _: &quire_backup::history::SpanEnd = &it.end; }
fn f1502(it: quire_backup::history::Span) { let quire_backup::history::Span { line: _, database: _, first_version: _, first_ms: _, last_version: _, last_ms: _, end: _ } = it; }
fn f1503() where quire_backup::history::Span: std::fmt::Display {}
fn f1504() where quire_backup::history::Span: Clone + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned {}
fn f1505() where quire_backup::history::Span: Send + Sync {}
use quire_backup::history::SpanEnd as _;
fn f1507() { let _: quire_backup::history::SpanEnd = quire_backup::history::SpanEnd::Open {  }; }
fn f1508() { let _: quire_backup::history::SpanEnd = quire_backup::history::SpanEnd::Off {  }; }
fn f1509() { let _: quire_backup::history::SpanEnd = quire_backup::history::SpanEnd::Dropped {  }; }
fn f1510() { let _: quire_backup::history::SpanEnd = quire_backup::history::SpanEnd::Gap {  }; }
fn f1511() { let _: quire_backup::history::SpanEnd = quire_backup::history::SpanEnd::MissingFile {  }; }
fn f1512(it: quire_backup::history::SpanEnd) { use quire_backup::history::SpanEnd as E; match it { E::Open { .. } | E::Off { .. } | E::Dropped { .. } | E::Gap { .. } | E::MissingFile { .. } => {} } }
fn f1513() where quire_backup::history::SpanEnd: Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f1514() where quire_backup::history::SpanEnd: Send + Sync {}
use quire_backup::history::Summary as _;
fn f1516(it: quire_backup::history::Summary) { let _: &Vec<quire_backup::history::Span> = &it.spans; }
fn f1517(it: quire_backup::history::Summary) { let _: &Vec<quire_backup::history::Commit> = &it.commits; }
fn f1518(it: quire_backup::history::Summary) { let _: &Vec<String> = &it.faults; }
fn f1519(it: quire_backup::history::Summary) { let quire_backup::history::Summary { spans: _, commits: _, faults: _ } = it; }
fn f1520() where quire_backup::history::Summary: Default + serde::Serialize + serde::de::DeserializeOwned {}
fn f1521() where quire_backup::history::Summary: Send + Sync {}
use quire_backup::history::show_time as _;
fn f1523(a0: u64) -> impl std::fmt::Display { quire_backup::history::show_time(a0) }
use quire_backup::history::spans as _;
fn f1525(a0: &quire_backup::history::Line) -> Vec<quire_backup::history::Span> { quire_backup::history::spans(a0) }
use quire_backup::history::summarize as _;
fn f1527(a0: &[quire_backup::history::Line]) -> futures::future::BoxFuture<'_, anyhow::Result<quire_backup::history::Summary>> { quire_backup::history::summarize(a0) }
use quire_backup::history::Run as _;
fn f1529(it: quire_backup::history::Run) { let _: &quire_backup::Place = &it.directory; }
fn f1530(it: quire_backup::history::Run) { let _: &u64 = &it.id; }
fn f1531(a0: &quire_backup::history::Directory, a1: quire_backup::history::Link, a2: u64, a3: u64) -> quire_backup::history::Run { <quire_backup::history::Run>::begin(a0, a1, a2, a3) }
fn f1533() where quire_backup::history::Run: Clone {}
fn f1534() where quire_backup::history::Run: Send + Sync {}
use quire_backup::history::Writer as _;
fn f1536(a0: quire_backup::history::Run, a1: String, a2: String) -> quire_backup::history::Writer { <quire_backup::history::Writer>::new(a0, a1, a2) }
fn f1537<'s>(a0: &'s quire_backup::history::Writer) -> &'s str { <quire_backup::history::Writer>::database(a0) }
fn f1538<'s>(a0: &'s mut quire_backup::history::Writer, a1: String) { <quire_backup::history::Writer>::rename(a0, a1) }
async fn f1539<'s>(a0: &'s quire_backup::history::Writer) -> anyhow::Result<Option<String>> { <quire_backup::history::Writer>::missing_file(a0).await }
fn f1540<'a>(a0: &'a mut quire_backup::history::Writer, a1: quire_backup::history::Batch, a2: &'a quire_backup::encryption::Recipients) -> futures::future::BoxFuture<'a, anyhow::Result<()>> { <quire_backup::history::Writer>::append(a0, a1, a2) }
fn f1541<'a>(a0: &'a quire_backup::history::Writer, a1: &'a quire_backup::history::Batch, a2: &'a quire_backup::encryption::Recipients) -> futures::future::BoxFuture<'a, anyhow::Result<String>> { <quire_backup::history::Writer>::append_last(a0, a1, a2) }
fn f1543<'a>(a0: &'a mut quire_backup::history::Writer, a1: &'a quire_backup::encryption::Recipients) -> futures::future::BoxFuture<'a, anyhow::Result<()>> { <quire_backup::history::Writer>::merge(a0, a1) }
fn f1544() where quire_backup::history::Writer: Send + Sync {}
use quire_backup::owner::UNNAMED as _;
fn f1546() { let _: &&str = &quire_backup::owner::UNNAMED; }
use quire_backup::owner::cluster_name as _;
fn f1548(a0: u64) -> Option<String> { quire_backup::owner::cluster_name(a0) }
use quire_backup::owner::schedule_name as _;
fn f1550(a0: &str) -> String { quire_backup::owner::schedule_name(a0) }
use quire_backup::owner::newest_by_cluster as _;
fn f1552(a0: &[&quire_backup::Header]) -> std::collections::BTreeMap<String, usize> { quire_backup::owner::newest_by_cluster(a0) }
use quire_backup::retention::NOT_REMOVED as _;
fn f1554() { let _: &&str = &quire_backup::retention::NOT_REMOVED; }
use quire_backup::retention::Retention as _;
fn f1556(it: quire_backup::retention::Retention) { let _: &u64 = &it.keep; }
fn f1557(it: quire_backup::retention::Retention) { let _: &bool = &it.of_any_cluster; }
fn f1558(it: quire_backup::retention::Retention) { let quire_backup::retention::Retention { keep: _, of_any_cluster: _ } = it; }
fn f1559(a0: quire_backup::retention::Retention, a1: &quire_backup::Header, a2: Vec<quire_backup::archive::Found>) -> futures::future::BoxFuture<'_, anyhow::Result<usize>> { <quire_backup::retention::Retention>::apply(a0, a1, a2) }
fn f1560() where quire_backup::retention::Retention: Clone + Copy {}
fn f1561() where quire_backup::retention::Retention: Send + Sync {}
use quire_backup::stream::Collected as _;
fn f1563<S>(it: quire_backup::stream::Collected<S>) { let _: &bytes::BytesMut = &it.bytes; }
fn f1564<S: futures::Stream<Item = anyhow::Result<bytes::Bytes>> + Unpin>(a0: S) -> quire_backup::stream::Collected<S> { <quire_backup::stream::Collected<S>>::new(a0) }
async fn f1565<'s, S: futures::Stream<Item = anyhow::Result<bytes::Bytes>> + Unpin>(a0: &'s mut quire_backup::stream::Collected<S>, a1: usize) -> anyhow::Result<bool> { <quire_backup::stream::Collected<S>>::fill(a0, a1).await }
use quire_backup::stream::BackupEncoder as _;
fn f1567<S: futures::Stream<Item = anyhow::Result<bytes::Bytes>> + Unpin>(a0: &quire_backup::Header, a1: S) -> anyhow::Result<quire_backup::stream::BackupEncoder<S>> { <quire_backup::stream::BackupEncoder<S>>::new(a0, a1) }
async fn f1568<'s, S: futures::Stream<Item = anyhow::Result<bytes::Bytes>> + Unpin>(a0: &'s mut quire_backup::stream::BackupEncoder<S>) -> anyhow::Result<Option<Vec<u8>>> { <quire_backup::stream::BackupEncoder<S>>::next(a0).await }
use quire_backup::stream::BackupDecoder as _;
fn f1570<S>(it: quire_backup::stream::BackupDecoder<S>) { let _: &quire_backup::Header = &it.header; }
async fn f1571<S: futures::Stream<Item = anyhow::Result<bytes::Bytes>> + Unpin>(a0: S) -> anyhow::Result<quire_backup::stream::BackupDecoder<S>> { <quire_backup::stream::BackupDecoder<S>>::open(a0).await }
async fn f1572<'s, S: futures::Stream<Item = anyhow::Result<bytes::Bytes>> + Unpin>(a0: &'s mut quire_backup::stream::BackupDecoder<S>) -> anyhow::Result<Option<bytes::Bytes>> { <quire_backup::stream::BackupDecoder<S>>::next(a0).await }
use quire_base::address::Kind as _;
fn f1574<'a>() { let _: quire_base::address::Kind<'a> = quire_base::address::Kind::Tcp {  }; }
fn f1575<'a>(a0: &'a str) { let _: quire_base::address::Kind<'a> = quire_base::address::Kind::Path { 0: a0 }; }
fn f1576<'a>(a0: &'a str) { let _: quire_base::address::Kind<'a> = quire_base::address::Kind::Abstract { 0: a0 }; }
fn f1577<'a>(it: quire_base::address::Kind<'a>) { use quire_base::address::Kind as E; match it { E::Tcp { .. } | E::Path { .. } | E::Abstract { .. } => {} } }
fn f1578<'o>(a0: &str) -> quire_base::address::Kind<'_> { <quire_base::address::Kind<'o>>::of(a0) }
use quire_base::address::for_members as _;
fn f1580(a0: &str) -> &str { quire_base::address::for_members(a0) }
use quire_base::address::for_clients as _;
fn f1582(a0: &str) -> &str { quire_base::address::for_clients(a0) }
use quire_base::address::check as _;
fn f1584(a0: &str) -> Result<(), String> { quire_base::address::check(a0) }
use quire_base::address::check_opaque as _;
fn f1586(a0: &str) -> Result<(), String> { quire_base::address::check_opaque(a0) }
use quire_base::address::check_listen as _;
fn f1588(a0: &str) -> Result<(), String> { quire_base::address::check_listen(a0) }
use quire_base::address::host as _;
fn f1590(a0: &str) -> &str { quire_base::address::host(a0) }
use quire_base::address::has_host_name as _;
fn f1592(a0: &str) -> bool { quire_base::address::has_host_name(a0) }
use quire_base::address::is_local as _;
fn f1594(a0: &str) -> bool { quire_base::address::is_local(a0) }
use quire_base::codec::Malformed as _;
fn f1596(it: quire_base::codec::Malformed) { let _: &usize = &it.offset; }
fn f1597(it: quire_base::codec::Malformed) { let _: &&'static str = &it.what; }
fn f1598(it: quire_base::codec::Malformed) { let quire_base::codec::Malformed { offset: _, what: _ } = it; }
fn f1599(a0: &'static str) -> quire_base::codec::Malformed { <quire_base::codec::Malformed>::expected(a0) }
fn f1600() where quire_base::codec::Malformed: std::fmt::Display {}
fn f1601() where quire_base::codec::Malformed: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1602() where quire_base::codec::Malformed: Send + Sync {}
use quire_base::codec::Input as _;
fn f1604<'s, X: quire_base::codec::Input>(a0: &'s X, a1: usize) -> X { <X as quire_base::codec::Input>::head(a0, a1) }
struct f1605<X>(X); impl<X> quire_base::codec::Input for f1605<X> where Self: bytes::Buf + Clone { fn head (&self, len : usize) -> Self  { panic!() } }
use quire_base::codec::Reader as _;
fn f1607<'a>(a0: &'a [u8]) -> quire_base::codec::Reader<&'a [u8]> { <quire_base::codec::Reader<&'a [u8]>>::new(a0) }
fn f1608<'a, 's>(a0: &'s mut quire_base::codec::Reader<&'a [u8]>) -> Result<&'a str, quire_base::codec::Malformed> { <quire_base::codec::Reader<&'a [u8]>>::text_u32(a0) }
fn f1609(a0: bytes::Bytes) -> quire_base::codec::Reader<bytes::Bytes> { <quire_base::codec::Reader<bytes::Bytes>>::shared(a0) }
fn f1610<'s, B: quire_base::codec::Input>(a0: &'s quire_base::codec::Reader<B>) -> usize { <quire_base::codec::Reader<B>>::offset(a0) }
fn f1611<'s, B: quire_base::codec::Input>(a0: &'s quire_base::codec::Reader<B>) -> B { <quire_base::codec::Reader<B>>::rest(a0) }
fn f1612<'s, B: quire_base::codec::Input>(a0: &'s quire_base::codec::Reader<B>) -> bool { <quire_base::codec::Reader<B>>::is_empty(a0) }
fn f1613<'s, B: quire_base::codec::Input, const N: usize>(a0: &'s mut quire_base::codec::Reader<B>, a1: &'static str) -> Result<[u8 ; N], quire_base::codec::Malformed> { <quire_base::codec::Reader<B>>::array::<N>(a0, a1) }
fn f1614<'s, B: quire_base::codec::Input>(a0: &'s mut quire_base::codec::Reader<B>) -> Result<bool, quire_base::codec::Malformed> { <quire_base::codec::Reader<B>>::flag(a0) }
fn f1615<'s, B: quire_base::codec::Input>(a0: &'s mut quire_base::codec::Reader<B>, a1: usize) -> Result<B, quire_base::codec::Malformed> { <quire_base::codec::Reader<B>>::take(a0, a1) }
fn f1616<'s, B: quire_base::codec::Input>(a0: &'s mut quire_base::codec::Reader<B>, a1: usize) -> Result<usize, quire_base::codec::Malformed> { <quire_base::codec::Reader<B>>::count(a0, a1) }
fn f1617<'s, B: quire_base::codec::Input>(a0: &'s mut quire_base::codec::Reader<B>) -> Result<B, quire_base::codec::Malformed> { <quire_base::codec::Reader<B>>::bytes_u32(a0) }
fn f1618<B: quire_base::codec::Input>(a0: quire_base::codec::Reader<B>) -> Result<(), quire_base::codec::Malformed> { <quire_base::codec::Reader<B>>::finish(a0) }
use quire_base::codec::put_bytes_u32 as _;
fn f1620(a0: &mut Vec<u8>, a1: &[u8]) -> Option<()> { quire_base::codec::put_bytes_u32(a0, a1) }
use quire_base::codec::hexadecimal as _;
fn f1622(a0: &[u8]) -> String { quire_base::codec::hexadecimal(a0) }
use quire_base::limits::DATABASE_NAME_BYTES_MAX as _;
fn f1624() { let _: &usize = &quire_base::limits::DATABASE_NAME_BYTES_MAX; }
use quire_base::limits::FRAME_BYTES_MAX as _;
fn f1626() { let _: &usize = &quire_base::limits::FRAME_BYTES_MAX; }
use quire_base::limits::VALUE_BYTES_MAX as _;
fn f1628() { let _: &i32 = &quire_base::limits::VALUE_BYTES_MAX; }
use quire_base::limits::CLIENTS_MEMORY_BYTES_MAX as _;
fn f1630() { let _: &u64 = &quire_base::limits::CLIENTS_MEMORY_BYTES_MAX; }
use quire_base::limits::CLIENTS_MEMORY_BYTES_MIN as _;
fn f1632() { let _: &u64 = &quire_base::limits::CLIENTS_MEMORY_BYTES_MIN; }
use quire_base::limits::CLIENTS_MEMORY_LEFT_BYTES as _;
fn f1634() { let _: &u64 = &quire_base::limits::CLIENTS_MEMORY_LEFT_BYTES; }
use quire_base::limits::DUMP_PIECE_BYTES as _;
fn f1636() { let _: &usize = &quire_base::limits::DUMP_PIECE_BYTES; }
use quire_base::limits::IMPORT_PIECE_BYTES as _;
fn f1638() { let _: &usize = &quire_base::limits::IMPORT_PIECE_BYTES; }
use quire_base::limits::IMPORTS_MAX as _;
fn f1640() { let _: &usize = &quire_base::limits::IMPORTS_MAX; }
use quire_base::limits::IMPORT_IDLE_MAX as _;
fn f1642() { let _: &std::time::Duration = &quire_base::limits::IMPORT_IDLE_MAX; }
use quire_base::limits::SCHEDULES_MAX as _;
fn f1644() { let _: &usize = &quire_base::limits::SCHEDULES_MAX; }
use quire_base::limits::ARCHIVES_MAX as _;
fn f1646() { let _: &usize = &quire_base::limits::ARCHIVES_MAX; }
use quire_base::limits::ARCHIVE_LOG_TIMES as _;
fn f1648() { let _: &u64 = &quire_base::limits::ARCHIVE_LOG_TIMES; }
use quire_base::limits::BACKUP_STALL_MAX as _;
fn f1650() { let _: &std::time::Duration = &quire_base::limits::BACKUP_STALL_MAX; }
use quire_base::limits::FRAME_BYTES_BEFORE_OPEN_MAX as _;
fn f1652() { let _: &usize = &quire_base::limits::FRAME_BYTES_BEFORE_OPEN_MAX; }
use quire_base::limits::FRAME_PROGRESS_BYTES as _;
fn f1654() { let _: &usize = &quire_base::limits::FRAME_PROGRESS_BYTES; }
use quire_base::limits::FRAME_TIMEOUT as _;
fn f1656() { let _: &std::time::Duration = &quire_base::limits::FRAME_TIMEOUT; }
use quire_base::limits::CONNECTING_MAX as _;
fn f1658() { let _: &i32 = &quire_base::limits::CONNECTING_MAX; }
use quire_base::limits::PROMISES_EVERY as _;
fn f1660() { let _: &std::time::Duration = &quire_base::limits::PROMISES_EVERY; }
use quire_base::limits::BATCH_STATEMENTS_MAX as _;
fn f1662() { let _: &u64 = &quire_base::limits::BATCH_STATEMENTS_MAX; }
use quire_base::limits::REQUEST_BYTES_FREE as _;
fn f1664() { let _: &usize = &quire_base::limits::REQUEST_BYTES_FREE; }
use quire_base::limits::REQUEST_MEMORY_WAIT_MAX as _;
fn f1666() { let _: &std::time::Duration = &quire_base::limits::REQUEST_MEMORY_WAIT_MAX; }
use quire_base::limits::REQUEST_MEMORY_PAUSE as _;
fn f1668() { let _: &std::time::Duration = &quire_base::limits::REQUEST_MEMORY_PAUSE; }
use quire_base::limits::REFUSAL_READ_MAX as _;
fn f1670() { let _: &std::time::Duration = &quire_base::limits::REFUSAL_READ_MAX; }
use quire_base::limits::SOCKETS_SPARE as _;
fn f1672() { let _: &usize = &quire_base::limits::SOCKETS_SPARE; }
use quire_base::limits::SOCKET_SILENCE_MIN as _;
fn f1674() { let _: &std::time::Duration = &quire_base::limits::SOCKET_SILENCE_MIN; }
use quire_base::limits::DESCRIPTORS_RESERVED as _;
fn f1676() { let _: &u64 = &quire_base::limits::DESCRIPTORS_RESERVED; }
use quire_base::limits::CLOSINGS_LOG_EVERY as _;
fn f1678() { let _: &std::time::Duration = &quire_base::limits::CLOSINGS_LOG_EVERY; }
use quire_base::limits::CLOSING_REASONS_MAX as _;
fn f1680() { let _: &usize = &quire_base::limits::CLOSING_REASONS_MAX; }
use quire_base::limits::TCP_SILENCE_MAX as _;
fn f1682() { let _: &std::time::Duration = &quire_base::limits::TCP_SILENCE_MAX; }
use quire_base::limits::TCP_PROBE_AFTER as _;
fn f1684() { let _: &std::time::Duration = &quire_base::limits::TCP_PROBE_AFTER; }
use quire_base::limits::HANDSHAKE_TIMEOUT as _;
fn f1686() { let _: &std::time::Duration = &quire_base::limits::HANDSHAKE_TIMEOUT; }
use quire_base::limits::ENTRY_BYTES_MAX as _;
fn f1688() { let _: &usize = &quire_base::limits::ENTRY_BYTES_MAX; }
use quire_base::limits::PART_BYTES_MAX as _;
fn f1690() { let _: &usize = &quire_base::limits::PART_BYTES_MAX; }
use quire_base::limits::PARTS_IN_FLIGHT_MAX as _;
fn f1692() { let _: &usize = &quire_base::limits::PARTS_IN_FLIGHT_MAX; }
use quire_base::limits::LOG_SEGMENT_BYTES as _;
fn f1694() { let _: &u64 = &quire_base::limits::LOG_SEGMENT_BYTES; }
use quire_base::limits::LOG_CACHE_BYTES_MAX as _;
fn f1696() { let _: &usize = &quire_base::limits::LOG_CACHE_BYTES_MAX; }
use quire_base::limits::LOG_READ_BYTES_MAX as _;
fn f1698() { let _: &usize = &quire_base::limits::LOG_READ_BYTES_MAX; }
use quire_base::limits::RUN_AHEAD_TRANSACTIONS_MAX as _;
fn f1700() { let _: &usize = &quire_base::limits::RUN_AHEAD_TRANSACTIONS_MAX; }
use quire_base::limits::RUN_AHEAD_BYTES_MAX as _;
fn f1702() { let _: &usize = &quire_base::limits::RUN_AHEAD_BYTES_MAX; }
use quire_base::limits::RUN_AHEAD_SHARES as _;
fn f1704() { let _: &usize = &quire_base::limits::RUN_AHEAD_SHARES; }
use quire_base::limits::BUSY_TIMEOUT as _;
fn f1706() { let _: &std::time::Duration = &quire_base::limits::BUSY_TIMEOUT; }
use quire_base::limits::BUSY_TIMEOUT_MAX as _;
fn f1708() { let _: &std::time::Duration = &quire_base::limits::BUSY_TIMEOUT_MAX; }
use quire_base::limits::SQL_THREADS_MAX as _;
fn f1710() { let _: &usize = &quire_base::limits::SQL_THREADS_MAX; }
use quire_base::limits::SQL_STACK_BYTES_MAX as _;
fn f1712() { let _: &usize = &quire_base::limits::SQL_STACK_BYTES_MAX; }
use quire_base::limits::SQL_THREAD_STACK_BYTES as _;
fn f1714() { let _: &usize = &quire_base::limits::SQL_THREAD_STACK_BYTES; }
use quire_base::limits::READING_THREADS_MAX as _;
fn f1716() { let _: &usize = &quire_base::limits::READING_THREADS_MAX; }
use quire_base::limits::LONG_STATEMENT_AFTER as _;
fn f1718() { let _: &std::time::Duration = &quire_base::limits::LONG_STATEMENT_AFTER; }
use quire_base::limits::LONG_STATEMENTS_MAX as _;
fn f1720() { let _: &usize = &quire_base::limits::LONG_STATEMENTS_MAX; }
use quire_base::limits::LONG_WRITES_MORE as _;
fn f1722() { let _: &usize = &quire_base::limits::LONG_WRITES_MORE; }
use quire_base::limits::LONG_QUERY_WAIT_MAX as _;
fn f1724() { let _: &std::time::Duration = &quire_base::limits::LONG_QUERY_WAIT_MAX; }
use quire_base::limits::CHANGE_REQUESTS_MAX as _;
fn f1726() { let _: &usize = &quire_base::limits::CHANGE_REQUESTS_MAX; }
use quire_base::limits::SCANS_MAX as _;
fn f1728() { let _: &usize = &quire_base::limits::SCANS_MAX; }
use quire_base::limits::SOCKETS_HELD_UP_MAX as _;
fn f1730() { let _: &std::time::Duration = &quire_base::limits::SOCKETS_HELD_UP_MAX; }
use quire_base::limits::FILES_THREADS_MAX as _;
fn f1732() { let _: &usize = &quire_base::limits::FILES_THREADS_MAX; }
use quire_base::limits::THREADS_END_MAX as _;
fn f1734() { let _: &std::time::Duration = &quire_base::limits::THREADS_END_MAX; }
use quire_base::limits::PREVIOUS_NODE_END_MAX as _;
fn f1736() { let _: &std::time::Duration = &quire_base::limits::PREVIOUS_NODE_END_MAX; }
use quire_base::limits::IDLE_WRITER_MAX as _;
fn f1738() { let _: &std::time::Duration = &quire_base::limits::IDLE_WRITER_MAX; }
use quire_base::limits::TRANSACTION_MAX as _;
fn f1740() { let _: &std::time::Duration = &quire_base::limits::TRANSACTION_MAX; }
use quire_base::limits::QUORUM_WAIT_MAX as _;
fn f1742() { let _: &std::time::Duration = &quire_base::limits::QUORUM_WAIT_MAX; }
use quire_base::limits::LEASE_GAP_WAIT_MAX as _;
fn f1744() { let _: &std::time::Duration = &quire_base::limits::LEASE_GAP_WAIT_MAX; }
use quire_base::limits::SHORT_STATEMENT_MAX as _;
fn f1746() { let _: &std::time::Duration = &quire_base::limits::SHORT_STATEMENT_MAX; }
use quire_base::limits::REQUEST_RESULT_BYTES_MAX as _;
fn f1748() { let _: &usize = &quire_base::limits::REQUEST_RESULT_BYTES_MAX; }
use quire_base::limits::REQUEST_OVERHEAD_BYTES as _;
fn f1750() { let _: &u64 = &quire_base::limits::REQUEST_OVERHEAD_BYTES; }
use quire_base::limits::REQUESTS_BYTES_MAX as _;
fn f1752() { let _: &u64 = &quire_base::limits::REQUESTS_BYTES_MAX; }
use quire_base::limits::REQUESTS_KEPT_FOR as _;
fn f1754() { let _: &std::time::Duration = &quire_base::limits::REQUESTS_KEPT_FOR; }
use quire_base::limits::REQUESTS_BYTES_MIN as _;
fn f1756() { let _: &u64 = &quire_base::limits::REQUESTS_BYTES_MIN; }
use quire_base::limits::CLOCK_DRIFT_PARTS as _;
fn f1758() { let _: &u32 = &quire_base::limits::CLOCK_DRIFT_PARTS; }
use quire_base::limits::TRANSACTION_HEAP_BYTES_MAX as _;
fn f1760() { let _: &usize = &quire_base::limits::TRANSACTION_HEAP_BYTES_MAX; }
use quire_base::limits::PAGES_HEAP_BYTES_MAX as _;
fn f1762() { let _: &usize = &quire_base::limits::PAGES_HEAP_BYTES_MAX; }
use quire_base::limits::SPILL_BYTES_MAX as _;
fn f1764() { let _: &u64 = &quire_base::limits::SPILL_BYTES_MAX; }
use quire_base::limits::PRESERVED_BYTES_MAX as _;
fn f1766() { let _: &u64 = &quire_base::limits::PRESERVED_BYTES_MAX; }
use quire_base::limits::PAGE_BOOKKEEPING_BYTES as _;
fn f1768() { let _: &usize = &quire_base::limits::PAGE_BOOKKEEPING_BYTES; }
use quire_base::limits::MEMORY_FIXED_BYTES_MAX as _;
fn f1770() { let _: &u64 = &quire_base::limits::MEMORY_FIXED_BYTES_MAX; }
use quire_base::limits::memory_bytes_max as _;
fn f1772(a0: u64) -> u64 { quire_base::limits::memory_bytes_max(a0) }
use quire_base::limits::PEER_FRAME_BYTES_MAX as _;
fn f1774() { let _: &usize = &quire_base::limits::PEER_FRAME_BYTES_MAX; }
use quire_base::limits::PEER_REQUEST_BYTES_MAX as _;
fn f1776() { let _: &usize = &quire_base::limits::PEER_REQUEST_BYTES_MAX; }
use quire_base::limits::PEER_APPENDS_IN_FLIGHT_MAX as _;
fn f1778() { let _: &usize = &quire_base::limits::PEER_APPENDS_IN_FLIGHT_MAX; }
use quire_base::limits::PEER_APPEND_BYTES_IN_FLIGHT_MAX as _;
fn f1780() { let _: &usize = &quire_base::limits::PEER_APPEND_BYTES_IN_FLIGHT_MAX; }
use quire_base::limits::PEER_QUEUE_BYTES_MAX as _;
fn f1782() { let _: &usize = &quire_base::limits::PEER_QUEUE_BYTES_MAX; }
use quire_base::limits::PEER_REQUESTS_IN_FLIGHT_MAX as _;
fn f1784() { let _: &usize = &quire_base::limits::PEER_REQUESTS_IN_FLIGHT_MAX; }
use quire_base::limits::PEER_CONNECT_TIMEOUT as _;
fn f1786() { let _: &std::time::Duration = &quire_base::limits::PEER_CONNECT_TIMEOUT; }
use quire_base::limits::PEER_SILENCE_MAX as _;
fn f1788() { let _: &std::time::Duration = &quire_base::limits::PEER_SILENCE_MAX; }
use quire_base::limits::SNAPSHOT_SILENCE_MAX as _;
fn f1790() { let _: &std::time::Duration = &quire_base::limits::SNAPSHOT_SILENCE_MAX; }
use quire_base::limits::SNAPSHOT_CHUNK_BYTES_MAX as _;
fn f1792() { let _: &usize = &quire_base::limits::SNAPSHOT_CHUNK_BYTES_MAX; }
use quire_base::limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX as _;
fn f1794() { let _: &usize = &quire_base::limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX; }
use quire_base::limits::SNAPSHOT_HASHES_MAX as _;
fn f1796() { let _: &u32 = &quire_base::limits::SNAPSHOT_HASHES_MAX; }
use quire_base::limits::LOG_HELD_BYTES_MAX as _;
fn f1798() { let _: &u64 = &quire_base::limits::LOG_HELD_BYTES_MAX; }
use quire_base::limits::SNAPSHOT_ABOUT_BYTES_MAX as _;
fn f1800() { let _: &usize = &quire_base::limits::SNAPSHOT_ABOUT_BYTES_MAX; }
use quire_base::limits::COMMIT_TIMEOUT as _;
fn f1802() { let _: &std::time::Duration = &quire_base::limits::COMMIT_TIMEOUT; }
use quire_base::limits::OPEN_WAIT_MAX as _;
fn f1804() { let _: &std::time::Duration = &quire_base::limits::OPEN_WAIT_MAX; }
use quire_base::limits::STRANGERS_WAITING_MAX as _;
fn f1806() { let _: &usize = &quire_base::limits::STRANGERS_WAITING_MAX; }
use quire_base::limits::HANDOVER_AT_STOP_MAX as _;
fn f1808() { let _: &std::time::Duration = &quire_base::limits::HANDOVER_AT_STOP_MAX; }
use quire_base::limits::SHUTDOWN_QUIET as _;
fn f1810() { let _: &std::time::Duration = &quire_base::limits::SHUTDOWN_QUIET; }
use quire_base::limits::SHUTDOWN_CLOSE_MAX as _;
fn f1812() { let _: &std::time::Duration = &quire_base::limits::SHUTDOWN_CLOSE_MAX; }
use quire_base::limits::JOIN_PAUSE as _;
fn f1814() { let _: &std::time::Duration = &quire_base::limits::JOIN_PAUSE; }
use quire_base::limits::JOIN_CHECK_MAX as _;
fn f1816() { let _: &std::time::Duration = &quire_base::limits::JOIN_CHECK_MAX; }
use quire_base::limits::JOIN_TIMEOUT as _;
fn f1818() { let _: &std::time::Duration = &quire_base::limits::JOIN_TIMEOUT; }
use quire_base::limits::TEMP_BYTES_MAX as _;
fn f1820() { let _: &u64 = &quire_base::limits::TEMP_BYTES_MAX; }
use quire_base::limits::PROPOSALS_OPEN_MAX as _;
fn f1822() { let _: &usize = &quire_base::limits::PROPOSALS_OPEN_MAX; }
use quire_base::limits::ENTRY_GATHERED_BYTES as _;
fn f1824() { let _: &usize = &quire_base::limits::ENTRY_GATHERED_BYTES; }
use quire_base::limits::REPAIR_ANSWER_MAX as _;
fn f1826() { let _: &std::time::Duration = &quire_base::limits::REPAIR_ANSWER_MAX; }
use quire_base::limits::HANDOVER_OF_DAMAGED_MAX as _;
fn f1828() { let _: &std::time::Duration = &quire_base::limits::HANDOVER_OF_DAMAGED_MAX; }
use quire_base::limits::REPAIR_VIEW_IDLE_MAX as _;
fn f1830() { let _: &std::time::Duration = &quire_base::limits::REPAIR_VIEW_IDLE_MAX; }
use quire_base::limits::REPAIR_VIEWS_MAX as _;
fn f1832() { let _: &usize = &quire_base::limits::REPAIR_VIEWS_MAX; }
use quire_base::limits::CACHED_STATEMENTS_MAX as _;
fn f1834() { let _: &usize = &quire_base::limits::CACHED_STATEMENTS_MAX; }
use quire_base::limits::CACHED_STATEMENTS_BYTES_MAX as _;
fn f1836() { let _: &usize = &quire_base::limits::CACHED_STATEMENTS_BYTES_MAX; }
use quire_base::limits::DATABASES_MAX as _;
fn f1838() { let _: &u32 = &quire_base::limits::DATABASES_MAX; }
use quire_base::limits::BASES_OPEN_MAX as _;
fn f1840() { let _: &usize = &quire_base::limits::BASES_OPEN_MAX; }
use quire_base::limits::IDLE_DATABASES_MAX as _;
fn f1842() { let _: &usize = &quire_base::limits::IDLE_DATABASES_MAX; }
use quire_base::limits::IDLE_CONNECTIONS_MAX as _;
fn f1844() { let _: &usize = &quire_base::limits::IDLE_CONNECTIONS_MAX; }
use quire_base::limits::IDLE_OWN_CONNECTIONS_MAX as _;
fn f1846() { let _: &usize = &quire_base::limits::IDLE_OWN_CONNECTIONS_MAX; }
use quire_base::limits::TRANSCRIPT_BYTES_MAX as _;
fn f1848() { let _: &usize = &quire_base::limits::TRANSCRIPT_BYTES_MAX; }
use quire_base::limits::TRANSCRIPT_STEPS_MAX as _;
fn f1850() { let _: &u64 = &quire_base::limits::TRANSCRIPT_STEPS_MAX; }
use quire_base::limits::CACHE_KIB as _;
fn f1852() { let _: &u32 = &quire_base::limits::CACHE_KIB; }
use quire_base::limits::WRITER_CACHE_KIB as _;
fn f1854() { let _: &u32 = &quire_base::limits::WRITER_CACHE_KIB; }
use quire_base::limits::CHECKPOINT_EVERY as _;
fn f1856() { let _: &std::time::Duration = &quire_base::limits::CHECKPOINT_EVERY; }
use quire_base::limits::SPILLED_BEFORE_CHECKPOINT_BYTES_MAX as _;
fn f1858() { let _: &u64 = &quire_base::limits::SPILLED_BEFORE_CHECKPOINT_BYTES_MAX; }
use quire_base::limits::PREPARED_STATEMENTS_MAX as _;
fn f1860() { let _: &usize = &quire_base::limits::PREPARED_STATEMENTS_MAX; }
use quire_base::limits::PREPARED_BYTES_MAX as _;
fn f1862() { let _: &usize = &quire_base::limits::PREPARED_BYTES_MAX; }
use quire_base::limits::SESSIONS_LISTED_MAX as _;
fn f1864() { let _: &usize = &quire_base::limits::SESSIONS_LISTED_MAX; }
use quire_base::limits::STATEMENT_SHOWN_BYTES_MAX as _;
fn f1866() { let _: &usize = &quire_base::limits::STATEMENT_SHOWN_BYTES_MAX; }
use quire_base::limits::SESSION_END_MAX as _;
fn f1868() { let _: &std::time::Duration = &quire_base::limits::SESSION_END_MAX; }
use quire_base::limits::REQUESTS_AHEAD_MAX as _;
fn f1870() { let _: &usize = &quire_base::limits::REQUESTS_AHEAD_MAX; }
use quire_base::limits::WATCH_WAIT_MAX as _;
fn f1872() { let _: &std::time::Duration = &quire_base::limits::WATCH_WAIT_MAX; }
use quire_base::limits::CHANGE_VALUE_BYTES_MAX as _;
fn f1874() { let _: &usize = &quire_base::limits::CHANGE_VALUE_BYTES_MAX; }
use quire_base::limits::CHANGE_BYTES_MAX as _;
fn f1876() { let _: &usize = &quire_base::limits::CHANGE_BYTES_MAX; }
use quire_base::limits::CHANGES_KEPT_FOR as _;
fn f1878() { let _: &std::time::Duration = &quire_base::limits::CHANGES_KEPT_FOR; }
use quire_base::limits::CHANGES_KEPT_BYTES as _;
fn f1880() { let _: &u64 = &quire_base::limits::CHANGES_KEPT_BYTES; }
use quire_base::limits::HTTP_HEAD_BYTES_MAX as _;
fn f1882() { let _: &usize = &quire_base::limits::HTTP_HEAD_BYTES_MAX; }
use quire_base::limits::HTTP_FIRST_REQUEST_MAX as _;
fn f1884() { let _: &std::time::Duration = &quire_base::limits::HTTP_FIRST_REQUEST_MAX; }
use quire_base::limits::HTTP_IDLE_MAX as _;
fn f1886() { let _: &std::time::Duration = &quire_base::limits::HTTP_IDLE_MAX; }
use quire_base::limits::HTTP_LEADER_WAIT_MAX as _;
fn f1888() { let _: &std::time::Duration = &quire_base::limits::HTTP_LEADER_WAIT_MAX; }
use quire_base::limits::JSON_DEPTH_MAX as _;
fn f1890() { let _: &usize = &quire_base::limits::JSON_DEPTH_MAX; }
use quire_base::limits::STREAMS_MAX as _;
fn f1892() { let _: &usize = &quire_base::limits::STREAMS_MAX; }
use quire_base::limits::STREAM_IDLE_MAX as _;
fn f1894() { let _: &std::time::Duration = &quire_base::limits::STREAM_IDLE_MAX; }
use quire_base::limits::PIPELINE_REQUESTS_MAX as _;
fn f1896() { let _: &usize = &quire_base::limits::PIPELINE_REQUESTS_MAX; }
use quire_base::limits::RULES_AGE_MAX as _;
fn f1898() { let _: &std::time::Duration = &quire_base::limits::RULES_AGE_MAX; }
use quire_base::limits::RULES_ROWS_MAX as _;
fn f1900() { let _: &usize = &quire_base::limits::RULES_ROWS_MAX; }
use quire_base::limits::TEMP_HEAP_BYTES_MAX as _;
fn f1902() { let _: &usize = &quire_base::limits::TEMP_HEAP_BYTES_MAX; }
use quire_base::limits::JOURNAL_HEAP_BYTES_MAX as _;
fn f1904() { let _: &usize = &quire_base::limits::JOURNAL_HEAP_BYTES_MAX; }
use quire_base::limits::SNAPSHOT_FAILURE_WAIT_MAX as _;
fn f1906() { let _: &std::time::Duration = &quire_base::limits::SNAPSHOT_FAILURE_WAIT_MAX; }
use quire_base::limits::LOG_HELD_AFTER_TRANSFER_MAX as _;
fn f1908() { let _: &std::time::Duration = &quire_base::limits::LOG_HELD_AFTER_TRANSFER_MAX; }
use quire_base::limits::CATCH_UP_STALL_MAX as _;
fn f1910() { let _: &std::time::Duration = &quire_base::limits::CATCH_UP_STALL_MAX; }
use quire_base::limits::WRITE_STALL_MAX as _;
fn f1912() { let _: &std::time::Duration = &quire_base::limits::WRITE_STALL_MAX; }
use quire_base::memory::Memory as _;
use quire_base::memory::Account as _;
fn f1915<'s>(a0: &'s quire_base::memory::Account, a1: u64) -> Result<(), quire_base::memory::Exhausted> { <quire_base::memory::Account>::take(a0, a1) }
fn f1916<'s>(a0: &'s quire_base::memory::Account, a1: u64) { <quire_base::memory::Account>::give_back(a0, a1) }
fn f1917<'s>(a0: &'s quire_base::memory::Account, a1: u64) { <quire_base::memory::Account>::take_beyond_limit(a0, a1) }
fn f1918<'s>(a0: &'s quire_base::memory::Account, a1: &quire_base::memory::Account, a2: u64) { <quire_base::memory::Account>::hand_over(a0, a1, a2) }
fn f1919<'s>(a0: &'s quire_base::memory::Account) -> bool { <quire_base::memory::Account>::is_beyond_idle(a0) }
fn f1920<'s>(a0: &'s quire_base::memory::Account) -> bool { <quire_base::memory::Account>::is_scarce(a0) }
fn f1921<'s>(a0: &'s std::sync::Arc<quire_base::memory::Account>, a1: u64) -> Result<quire_base::memory::Held, quire_base::memory::Exhausted> { <quire_base::memory::Account>::hold(a0, a1) }
fn f1922<'s>(a0: &'s std::sync::Arc<quire_base::memory::Account>) -> quire_base::memory::Held { <quire_base::memory::Account>::hold_nothing(a0) }
fn f1923<'s>(a0: &'s quire_base::memory::Account) -> u32 { <quire_base::memory::Account>::cache_kib_max(a0) }
fn f1924<'s>(a0: &'s quire_base::memory::Account) -> u64 { <quire_base::memory::Account>::used_bytes(a0) }
fn f1925() where quire_base::memory::Account: Drop {}
fn f1926() where quire_base::memory::Account: std::fmt::Debug {}
fn f1927() where quire_base::memory::Account: Send + Sync {}
use quire_base::memory::Exhausted as _;
fn f1929(it: quire_base::memory::Exhausted) { let _: &u64 = &it.bytes_max; }
fn f1930(it: quire_base::memory::Exhausted) { let quire_base::memory::Exhausted { bytes_max: _ } = it; }
fn f1931() where quire_base::memory::Exhausted: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1932() where quire_base::memory::Exhausted: Send + Sync {}
use quire_base::memory::Held as _;
fn f1934<'s>(a0: &'s quire_base::memory::Held) -> u64 { <quire_base::memory::Held>::bytes(a0) }
fn f1935<'s>(a0: &'s mut quire_base::memory::Held, a1: u64) -> Result<(), quire_base::memory::Exhausted> { <quire_base::memory::Held>::resize(a0, a1) }
fn f1936<'s>(a0: &'s mut quire_base::memory::Held, a1: u64) -> Result<(), quire_base::memory::Exhausted> { <quire_base::memory::Held>::resize_arriving(a0, a1) }
fn f1937() where quire_base::memory::Held: Drop {}
fn f1938() where quire_base::memory::Held: std::fmt::Debug {}
fn f1939() where quire_base::memory::Held: Send + Sync {}
use quire_base::planted::VARIABLE as _;
fn f1941() { let _: &&str = &quire_base::planted::VARIABLE; }
use quire_base::planted::planted as _;
use quire_base::planted::plant as _;
use quire_base::quorum::Reachability as _;
fn f1947() { let _: quire_base::quorum::Reachability = quire_base::quorum::Reachability::Answers {  }; }
fn f1948(a0: String) { let _: quire_base::quorum::Reachability = quire_base::quorum::Reachability::Silent { 0: a0 }; }
fn f1949(it: quire_base::quorum::Reachability) { use quire_base::quorum::Reachability as E; match it { E::Answers { .. } | E::Silent { .. } => {} } }
fn f1950() where quire_base::quorum::Reachability: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1951() where quire_base::quorum::Reachability: Send + Sync {}
use quire_base::quorum::votes_needed as _;
fn f1953(a0: usize) -> usize { quire_base::quorum::votes_needed(a0) }
use quire_base::quorum::no_leader as _;
fn f1955(a0: &[(String, quire_base::quorum::Reachability)], a1: bool) -> String { quire_base::quorum::no_leader(a0, a1) }
use quire_base::sql::Piece as _;
fn f1957<'a>(it: quire_base::sql::Piece<'a>) { let _: &&'a str = &it.text; }
fn f1958<'a>(it: quire_base::sql::Piece<'a>) { let _: &usize = &it.line; }
fn f1959<'a>(it: quire_base::sql::Piece<'a>) { let _: &usize = &it.start; }
fn f1960<'a>(it: quire_base::sql::Piece<'a>) { let _: &bool = &it.complete; }
fn f1961<'a>(it: quire_base::sql::Piece<'a>) { let quire_base::sql::Piece { text: _, line: _, start: _, complete: _ } = it; }
use quire_base::sql::skip_blank as _;
fn f1963(a0: &str) -> &str { quire_base::sql::skip_blank(a0) }
use quire_base::sql::is_blank as _;
fn f1965(a0: &str) -> bool { quire_base::sql::is_blank(a0) }
use quire_base::sql::single_bytes as _;
fn f1967(a0: &str) -> Option<usize> { quire_base::sql::single_bytes(a0) }
use quire_base::sql::Verb as _;
fn f1969() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Select {  }; }
fn f1970() { let _: quire_base::sql::Verb = quire_base::sql::Verb::With {  }; }
fn f1971() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Insert {  }; }
fn f1972() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Update {  }; }
fn f1973() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Delete {  }; }
fn f1974() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Begin {  }; }
fn f1975() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Savepoint {  }; }
fn f1976() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Release {  }; }
fn f1977() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Commit {  }; }
fn f1978() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Rollback {  }; }
fn f1979() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Create {  }; }
fn f1980() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Alter {  }; }
fn f1981() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Pragma {  }; }
fn f1982() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Explain {  }; }
fn f1983() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Analyze {  }; }
fn f1984() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Vacuum {  }; }
fn f1985() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Attach {  }; }
fn f1986() { let _: quire_base::sql::Verb = quire_base::sql::Verb::Other {  }; }
fn f1987(it: quire_base::sql::Verb) { use quire_base::sql::Verb as E; match it { E::Select { .. } | E::With { .. } | E::Insert { .. } | E::Update { .. } | E::Delete { .. } | E::Begin { .. } | E::Savepoint { .. } | E::Release { .. } | E::Commit { .. } | E::Rollback { .. } | E::Create { .. } | E::Alter { .. } | E::Pragma { .. } | E::Explain { .. } | E::Analyze { .. } | E::Vacuum { .. } | E::Attach { .. } | E::Other { .. } => {} } }
fn f1988(a0: &str) -> quire_base::sql::Verb { <quire_base::sql::Verb>::of(a0) }
fn f1989(a0: quire_base::sql::Verb) -> bool { <quire_base::sql::Verb>::counts_changes(a0) }
fn f1990() where quire_base::sql::Verb: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f1991() where quire_base::sql::Verb: Send + Sync {}
use quire_base::sql::pieces as _;
fn f1993(a0: &str) -> quire_base::sql::Pieces<'_> { quire_base::sql::pieces(a0) }
use quire_base::sql::Pieces as _;
use quire_base::sql::is_complete as _;
fn f1996(a0: &str) -> bool { quire_base::sql::is_complete(a0) }
use quire_base::sql::check_script as _;
fn f1998(a0: &str) -> Result<(), String> { quire_base::sql::check_script(a0) }
use quire_base::sql::tokens as _;
fn f2000(a0: &str) -> impl Iterator<Item = &str> { quire_base::sql::tokens(a0) }
use quire_base::sql::words as _;
fn f2002(a0: &str) -> impl Iterator<Item = &str> { quire_base::sql::words(a0) }
use quire_base::sql::calls as _;
fn f2004(a0: &str, a1: &str) -> bool { quire_base::sql::calls(a0, a1) }
use quire_base::sql::is_read_only as _;
fn f2006(a0: &str) -> bool { quire_base::sql::is_read_only(a0) }
use quire_base::sql::pragma_argument as _;
fn f2008(a0: &str) -> Option<(&str, &str)> { quire_base::sql::pragma_argument(a0) }
use quire_base::sql::turns_foreign_keys_off as _;
fn f2010(a0: &str) -> bool { quire_base::sql::turns_foreign_keys_off(a0) }
use quire_base::sql::leaves_state as _;
fn f2012(a0: &str) -> bool { quire_base::sql::leaves_state(a0) }
use quire_base::sql::may_yield_rows as _;
fn f2014(a0: &str) -> bool { quire_base::sql::may_yield_rows(a0) }
use quire_base::sql::Control as _;
fn f2016() { let _: quire_base::sql::Control = quire_base::sql::Control::Begin {  }; }
fn f2017() { let _: quire_base::sql::Control = quire_base::sql::Control::Savepoint {  }; }
fn f2018() { let _: quire_base::sql::Control = quire_base::sql::Control::Release {  }; }
fn f2019() { let _: quire_base::sql::Control = quire_base::sql::Control::Commit {  }; }
fn f2020() { let _: quire_base::sql::Control = quire_base::sql::Control::Rollback {  }; }
fn f2021(it: quire_base::sql::Control) { use quire_base::sql::Control as E; match it { E::Begin { .. } | E::Savepoint { .. } | E::Release { .. } | E::Commit { .. } | E::Rollback { .. } => {} } }
fn f2022() where quire_base::sql::Control: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2023() where quire_base::sql::Control: Send + Sync {}
use quire_base::sql::control as _;
fn f2025(a0: &str) -> Option<quire_base::sql::Control> { quire_base::sql::control(a0) }
use quire_base::sql::concurrent_word as _;
fn f2027(a0: &str) -> Option<&str> { quire_base::sql::concurrent_word(a0) }
use quire_base::sql::savepoint as _;
fn f2029(a0: &str) -> Option<String> { quire_base::sql::savepoint(a0) }
use quire_base::sql::PARAMETERS_MAX as _;
fn f2031() { let _: &usize = &quire_base::sql::PARAMETERS_MAX; }
use quire_base::sql::parameters as _;
fn f2033(a0: &str) -> usize { quire_base::sql::parameters(a0) }
use quire_base::sql::parameter_list as _;
fn f2035(a0: &str) -> Vec<(&str, usize)> { quire_base::sql::parameter_list(a0) }
use quire_base::sql::operation as _;
fn f2037(a0: &str) -> &str { quire_base::sql::operation(a0) }
use quire_base::sql::fingerprint as _;
fn f2039(a0: &str) -> u64 { quire_base::sql::fingerprint(a0) }
use quire_base::sql::without_literals as _;
fn f2041(a0: &str) -> Vec<u8> { quire_base::sql::without_literals(a0) }
use quire_base::sql::RESERVED_PREFIX as _;
fn f2043() { let _: &&str = &quire_base::sql::RESERVED_PREFIX; }
use quire_base::sql::is_reserved as _;
fn f2045(a0: &str) -> bool { quire_base::sql::is_reserved(a0) }
use quire_base::sqlite_file::SQLITE_MAGIC as _;
fn f2047() { let _: &&[u8] = &quire_base::sqlite_file::SQLITE_MAGIC; }
use quire_base::sqlite_file::BACKUP_MAGIC as _;
fn f2049() { let _: &[u8 ; 4] = &quire_base::sqlite_file::BACKUP_MAGIC; }
use quire_base::sqlite_file::HEADER_BYTES as _;
fn f2051() { let _: &usize = &quire_base::sqlite_file::HEADER_BYTES; }
use quire_base::sqlite_file::FileHeader as _;
fn f2053(it: quire_base::sqlite_file::FileHeader) { let _: &u32 = &it.page_size; }
fn f2054(it: quire_base::sqlite_file::FileHeader) { let _: &Option<u32> = &it.pages; }
fn f2055(it: quire_base::sqlite_file::FileHeader) { let _: &bool = &it.has_reserved_bytes; }
fn f2056(it: quire_base::sqlite_file::FileHeader) { let quire_base::sqlite_file::FileHeader { page_size: _, pages: _, has_reserved_bytes: _ } = it; }
fn f2057(a0: &[u8], a1: &str) -> Result<quire_base::sqlite_file::FileHeader, String> { <quire_base::sqlite_file::FileHeader>::read(a0, a1) }
fn f2058() where quire_base::sqlite_file::FileHeader: Send + Sync {}
use quire_base::sqlite_file::prepare_first_page as _;
fn f2060(a0: &mut [u8], a1: u32) { quire_base::sqlite_file::prepare_first_page(a0, a1) }
use quire_base::threads::consensus_blocked as _;
fn f2062() -> u64 { quire_base::threads::consensus_blocked() }
use quire_base::threads::note_blocking as _;
fn f2064() { quire_base::threads::note_blocking() }
use quire_base::threads::expect_requests as _;
fn f2066() { quire_base::threads::expect_requests() }
use quire_base::threads::enter_consensus as _;
fn f2068() { quire_base::threads::enter_consensus() }
use quire_base::threads::is_any_ending as _;
fn f2070() -> bool { quire_base::threads::is_any_ending() }
use quire_base::threads::Threads as _;
async fn f2072() -> std::io::Result<quire_base::threads::Threads> { <quire_base::threads::Threads>::start().await }
fn f2073<'s>(a0: &'s quire_base::threads::Threads) -> &'s tokio::runtime::Handle { <quire_base::threads::Threads>::clients(a0) }
async fn f2074<'s, T: Send + 'static>(a0: &'s quire_base::threads::Threads, a1: impl std::future::Future<Output = T> + Send + 'static) -> Option<T> { <quire_base::threads::Threads>::run::<T>(a0, a1).await }
async fn f2075(a0: quire_base::threads::Threads, a1: impl FnOnce () + Send + 'static) { <quire_base::threads::Threads>::end(a0, a1).await }
fn f2076<'s>(a0: &'s mut quire_base::threads::Threads, a1: impl FnOnce () + Send + 'static) { <quire_base::threads::Threads>::begin_end(a0, a1) }
fn f2077() where quire_base::threads::Threads: Drop {}
fn f2078() where quire_base::threads::Threads: Send + Sync {}
use quire_base::wake_pipe::WakePipe as _;
fn f2080() -> std::io::Result<(std::sync::Arc<quire_base::wake_pipe::WakePipe>, std::io::PipeReader)> { <quire_base::wake_pipe::WakePipe>::new() }
fn f2081(a0: std::sync::Arc<quire_base::wake_pipe::WakePipe>, a1: std::io::PipeReader, a2: &tokio::runtime::Handle) -> std::io::Result<()> { <quire_base::wake_pipe::WakePipe>::serve(a0, a1, a2) }
fn f2082() where quire_base::wake_pipe::WakePipe: Send + Sync {}
use quire_base::wake_pipe::woken_by_pipe as _;
async fn f2084<F: std::future::Future>(a0: F) -> F::Output { quire_base::wake_pipe::woken_by_pipe::<F>(a0).await }
use quire_base::wake_self::polled_again as _;
async fn f2086<F: Future>(a0: std::pin::Pin<&mut F>) -> F::Output { quire_base::wake_self::polled_again::<F>(a0).await }
use quire_client::blocking::Database as _;
fn f2088(a0: &str) -> Result<quire_client::blocking::Database, quire_client::DriverError> { <quire_client::blocking::Database>::connect(a0) }
fn f2089(a0: quire_client::Database) -> Result<quire_client::blocking::Database, quire_client::DriverError> { <quire_client::blocking::Database>::new(a0) }
fn f2090<'s, T, E: From<quire_client::DriverError>>(a0: &'s quire_client::blocking::Database, a1: impl FnOnce (&mut quire_client::blocking::Transaction) -> Result<T, E>) -> Result<T, E> { <quire_client::blocking::Database>::transaction::<T, E>(a0, a1) }
fn f2091() where quire_client::blocking::Database: Clone + std::fmt::Debug {}
fn f2092() where quire_client::blocking::Database: Send + Sync {}
use quire_client::blocking::Transaction as _;
fn f2094() where quire_client::blocking::Transaction: std::fmt::Debug {}
fn f2095() where quire_client::blocking::Transaction: Send + Sync {}
use quire_client::store::SERVERS_MAX as _;
fn f2097() { let _: &usize = &quire_client::store::SERVERS_MAX; }
use quire_client::store::Server as _;
use quire_client::store::ServerStore as _;
use quire_client::store::MemoryStore as _;
use quire_client::store::SqliteStore as _;
use quire_client::store::YamlStore as _;
use quire_client::store::Role as _;
use quire_client::wire::code as _;
use quire_client::wire::databases as _;
use quire_client::wire::error as _;
use quire_client::wire::files as _;
use quire_client::wire::frame as _;
use quire_client::wire::pull as _;
use quire_client::wire::request as _;
use quire_client::wire::response as _;
use quire_client::wire::rows as _;
use quire_client::wire::schema as _;
use quire_client::wire::sessions as _;
use quire_client::wire::value as _;
use quire_client::wire::Handshake as _;
fn f2117() { let _: quire_client::wire::Handshake = quire_client::wire::Handshake::Current {  }; }
fn f2118() { let _: quire_client::wire::Handshake = quire_client::wire::Handshake::Legacy {  }; }
fn f2119() { let _: quire_client::wire::Handshake = quire_client::wire::Handshake::Peer {  }; }
fn f2120(it: quire_client::wire::Handshake) { use quire_client::wire::Handshake as E; match it { E::Current { .. } | E::Legacy { .. } | E::Peer { .. } => {} } }
fn f2121() { let _: usize = <quire_client::wire::Handshake>::BYTES; }
fn f2122(a0: u64) -> Option<quire_client::wire::Handshake> { <quire_client::wire::Handshake>::from_word(a0) }
fn f2123(a0: quire_client::wire::Handshake) -> u64 { <quire_client::wire::Handshake>::word(a0) }
fn f2124(a0: quire_client::wire::Handshake) -> [u8 ; quire_client::wire::Handshake::BYTES] { <quire_client::wire::Handshake>::bytes(a0) }
fn f2125() where quire_client::wire::Handshake: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2126() where quire_client::wire::Handshake: Send + Sync {}
use quire_client::wire::EXTENSION_VERSION as _;
fn f2128() { let _: &u64 = &quire_client::wire::EXTENSION_VERSION; }
use quire_client::wire::EXTENSION_VERSION_ONCE as _;
fn f2130() { let _: &u64 = &quire_client::wire::EXTENSION_VERSION_ONCE; }
use quire_client::wire::EXTENSION_VERSION_NUL as _;
fn f2132() { let _: &u64 = &quire_client::wire::EXTENSION_VERSION_NUL; }
use quire_client::wire::EXTENSION_VERSION_BATCH as _;
fn f2134() { let _: &u64 = &quire_client::wire::EXTENSION_VERSION_BATCH; }
use quire_client::wire::EXTENSION_VERSION_WATCH as _;
fn f2136() { let _: &u64 = &quire_client::wire::EXTENSION_VERSION_WATCH; }
use quire_client::wire::Text as _;
use quire_client::wire::Value as _;
use quire_client::wire::ValueRef as _;
fn f2140<'a>(a0: i64) { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::Integer { 0: a0 }; }
fn f2141<'a>(a0: f64) { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::Float { 0: a0 }; }
fn f2142<'a>(a0: &'a [u8]) { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::Text { 0: a0 }; }
fn f2143<'a>(a0: &'a [u8]) { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::Blob { 0: a0 }; }
fn f2144<'a>() { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::Null {  }; }
fn f2145<'a>(a0: i64) { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::UnixTime { 0: a0 }; }
fn f2146<'a>(a0: &'a [u8]) { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::Iso8601 { 0: a0 }; }
fn f2147<'a>(a0: bool) { let _: quire_client::wire::ValueRef<'a> = quire_client::wire::ValueRef::Boolean { 0: a0 }; }
fn f2148<'a>(it: quire_client::wire::ValueRef<'a>) { use quire_client::wire::ValueRef as E; match it { E::Integer { .. } | E::Float { .. } | E::Text { .. } | E::Blob { .. } | E::Null { .. } | E::UnixTime { .. } | E::Iso8601 { .. } | E::Boolean { .. } => {} } }
fn f2149<'a>(a0: quire_client::wire::ValueRef<'a>) -> quire_client::Value { <quire_client::wire::ValueRef<'a>>::to_value(a0) }
fn f2150<'a>(a0: quire_client::wire::ValueRef<'a>) -> quire_client::wire::ValueRef<'a> { <quire_client::wire::ValueRef<'a>>::stored(a0) }
fn f2151<'a>(a0: quire_client::wire::ValueRef<'a>) -> quire_client::wire::ValueRef<'a> { <quire_client::wire::ValueRef<'a>>::cut(a0) }
fn f2152<'a>(a0: quire_client::wire::ValueRef<'a>) -> u8 { <quire_client::wire::ValueRef<'a>>::code(a0) }
use quire_client::wire::CatalogAction as _;
fn f2154(a0: quire_client::Text) { let _: quire_client::wire::CatalogAction = quire_client::wire::CatalogAction::Create { 0: a0 }; }
fn f2155(a0: quire_client::Text) { let _: quire_client::wire::CatalogAction = quire_client::wire::CatalogAction::Drop { 0: a0 }; }
fn f2156(a0: quire_client::Text, a1: quire_client::Text) { let _: quire_client::wire::CatalogAction = quire_client::wire::CatalogAction::Rename { 0: a0, 1: a1 }; }
fn f2157(it: quire_client::wire::CatalogAction) { use quire_client::wire::CatalogAction as E; match it { E::Create { .. } | E::Drop { .. } | E::Rename { .. } => {} } }
fn f2158() where quire_client::wire::CatalogAction: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2159() where quire_client::wire::CatalogAction: Send + Sync {}
use quire_client::wire::DatabaseVersion as _;
use quire_client::wire::ImportAction as _;
fn f2162(a0: quire_client::ImportTarget) { let _: quire_client::wire::ImportAction = quire_client::wire::ImportAction::Begin { 0: a0 }; }
fn f2163(a0: u64, a1: u32, a2: bytes::Bytes) { let _: quire_client::wire::ImportAction = quire_client::wire::ImportAction::Pages { id: a0, first: a1, pages: a2 }; }
fn f2164(a0: u64, a1: quire_client::ImportTarget, a2: Option<u128>) { let _: quire_client::wire::ImportAction = quire_client::wire::ImportAction::Finish { id: a0, target: a1, digest: a2 }; }
fn f2165(a0: u64) { let _: quire_client::wire::ImportAction = quire_client::wire::ImportAction::Cancel { 0: a0 }; }
fn f2166(it: quire_client::wire::ImportAction) { use quire_client::wire::ImportAction as E; match it { E::Begin { .. } | E::Pages { .. } | E::Finish { .. } | E::Cancel { .. } => {} } }
fn f2167() where quire_client::wire::ImportAction: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2168() where quire_client::wire::ImportAction: Send + Sync {}
use quire_client::wire::ImportTarget as _;
use quire_client::wire::Schedule as _;
use quire_client::wire::ScheduleAction as _;
fn f2172() { let _: quire_client::wire::ScheduleAction = quire_client::wire::ScheduleAction::List {  }; }
fn f2173(a0: quire_client::Schedule) { let _: quire_client::wire::ScheduleAction = quire_client::wire::ScheduleAction::Add { 0: a0 }; }
fn f2174(a0: quire_client::Text, a1: quire_client::Text) { let _: quire_client::wire::ScheduleAction = quire_client::wire::ScheduleAction::Remove { 0: a0, 1: a1 }; }
fn f2175(it: quire_client::wire::ScheduleAction) { use quire_client::wire::ScheduleAction as E; match it { E::List { .. } | E::Add { .. } | E::Remove { .. } => {} } }
fn f2176() where quire_client::wire::ScheduleAction: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2177() where quire_client::wire::ScheduleAction: Send + Sync {}
use quire_client::wire::ScheduleStatus as _;
use quire_client::wire::Answer as _;
fn f2180() { let _: quire_client::wire::Answer = quire_client::wire::Answer::Close {  }; }
fn f2181(a0: u64, a1: &'static str) { let _: quire_client::wire::Answer = quire_client::wire::Answer::Failure { code: a0, text: a1 }; }
fn f2182(it: quire_client::wire::Answer) { use quire_client::wire::Answer as E; match it { E::Close { .. } | E::Failure { .. } => {} } }
fn f2183() where quire_client::wire::Answer: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2184() where quire_client::wire::Answer: Send + Sync {}
use quire_client::wire::WireError as _;
fn f2186(a0: u64, a1: u64) { let _: quire_client::wire::WireError = quire_client::wire::WireError::TooLong { bytes: a0, bytes_max: a1 }; }
fn f2187() { let _: quire_client::wire::WireError = quire_client::wire::WireError::EmptyBody {  }; }
fn f2188(a0: &'static str) { let _: quire_client::wire::WireError = quire_client::wire::WireError::Truncated { 0: a0 }; }
fn f2189(a0: &'static str) { let _: quire_client::wire::WireError = quire_client::wire::WireError::Malformed { 0: a0 }; }
fn f2190(a0: u8) { let _: quire_client::wire::WireError = quire_client::wire::WireError::UnknownRequest { 0: a0 }; }
fn f2191(a0: u8, a1: u8, a2: bool) { let _: quire_client::wire::WireError = quire_client::wire::WireError::UnknownSchema { kind: a0, schema: a1, two_schemas: a2 }; }
fn f2192() { let _: quire_client::wire::WireError = quire_client::wire::WireError::BatchTooLong {  }; }
fn f2193(a0: u8) { let _: quire_client::wire::WireError = quire_client::wire::WireError::UnknownResponse { 0: a0 }; }
fn f2194(it: quire_client::wire::WireError) { use quire_client::wire::WireError as E; match it { E::TooLong { .. } | E::EmptyBody { .. } | E::Truncated { .. } | E::Malformed { .. } | E::UnknownRequest { .. } | E::UnknownSchema { .. } | E::BatchTooLong { .. } | E::UnknownResponse { .. } => {} } }
fn f2195<'s>(a0: &'s quire_client::wire::WireError) -> quire_client::wire::Answer { <quire_client::wire::WireError>::answer(a0) }
fn f2196<'s>(a0: &'s quire_client::wire::WireError) -> quire_base::Fate { <quire_client::wire::WireError>::fate(a0) }
fn f2197() where quire_client::wire::WireError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2198() where quire_client::wire::WireError: Send + Sync {}
use quire_client::wire::FilesDecoder as _;
fn f2200(a0: quire_client::wire::Header) -> Result<quire_client::wire::FilesDecoder, quire_client::wire::WireError> { <quire_client::wire::FilesDecoder>::new(a0) }
fn f2201<'s>(a0: &'s mut quire_client::wire::FilesDecoder) -> &'s mut bytes::BytesMut { <quire_client::wire::FilesDecoder>::space(a0) }
fn f2202<'s>(a0: &'s mut quire_client::wire::FilesDecoder) -> Result<Option<quire_client::wire::FilesPiece>, quire_client::wire::WireError> { <quire_client::wire::FilesDecoder>::next_piece(a0) }
fn f2203() where quire_client::wire::FilesDecoder: std::fmt::Debug {}
fn f2204() where quire_client::wire::FilesDecoder: Send + Sync {}
use quire_client::wire::FilesPiece as _;
fn f2206(a0: quire_client::Text, a1: u64) { let _: quire_client::wire::FilesPiece = quire_client::wire::FilesPiece::File { name: a0, size: a1 }; }
fn f2207(a0: bytes::Bytes) { let _: quire_client::wire::FilesPiece = quire_client::wire::FilesPiece::Content { 0: a0 }; }
fn f2208() { let _: quire_client::wire::FilesPiece = quire_client::wire::FilesPiece::End {  }; }
fn f2209(it: quire_client::wire::FilesPiece) { use quire_client::wire::FilesPiece as E; match it { E::File { .. } | E::Content { .. } | E::End { .. } => {} } }
fn f2210() where quire_client::wire::FilesPiece: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2211() where quire_client::wire::FilesPiece: Send + Sync {}
use quire_client::wire::Frame as _;
fn f2213(it: quire_client::wire::Frame) { let _: &quire_client::wire::Header = &it.header; }
fn f2214(it: quire_client::wire::Frame) { let _: &bytes::Bytes = &it.body; }
fn f2215(it: quire_client::wire::Frame) { let quire_client::wire::Frame { header: _, body: _ } = it; }
fn f2216() where quire_client::wire::Frame: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2217() where quire_client::wire::Frame: Send + Sync {}
use quire_client::wire::FrameDecoder as _;
fn f2219() { let _: usize = <quire_client::wire::FrameDecoder>::READ_BYTES; }
fn f2220(a0: usize) -> quire_client::wire::FrameDecoder { <quire_client::wire::FrameDecoder>::new(a0) }
fn f2221(a0: quire_client::wire::FrameDecoder) -> bytes::BytesMut { <quire_client::wire::FrameDecoder>::into_rest(a0) }
fn f2222<'s>(a0: &'s mut quire_client::wire::FrameDecoder, a1: usize) { <quire_client::wire::FrameDecoder>::set_frame_bytes_max(a0, a1) }
fn f2223<'s>(a0: &'s quire_client::wire::FrameDecoder) -> usize { <quire_client::wire::FrameDecoder>::next_capacity(a0) }
fn f2224<'s>(a0: &'s mut quire_client::wire::FrameDecoder) -> &'s mut bytes::BytesMut { <quire_client::wire::FrameDecoder>::space(a0) }
fn f2225<'s>(a0: &'s mut quire_client::wire::FrameDecoder, a1: &[u8]) { <quire_client::wire::FrameDecoder>::push(a0, a1) }
fn f2226<'s>(a0: &'s quire_client::wire::FrameDecoder) -> usize { <quire_client::wire::FrameDecoder>::buffered_bytes(a0) }
fn f2227<'s>(a0: &'s mut quire_client::wire::FrameDecoder) -> Option<u64> { <quire_client::wire::FrameDecoder>::handshake_word(a0) }
fn f2228<'s>(a0: &'s mut quire_client::wire::FrameDecoder) -> Result<Option<quire_client::wire::Frame>, quire_client::wire::WireError> { <quire_client::wire::FrameDecoder>::next_frame(a0) }
fn f2229() where quire_client::wire::FrameDecoder: std::fmt::Debug {}
fn f2230() where quire_client::wire::FrameDecoder: Send + Sync {}
use quire_client::wire::Header as _;
fn f2232(it: quire_client::wire::Header) { let _: &u32 = &it.words; }
fn f2233(it: quire_client::wire::Header) { let _: &u8 = &it.kind; }
fn f2234(it: quire_client::wire::Header) { let _: &u8 = &it.schema; }
fn f2235(it: quire_client::wire::Header) { let quire_client::wire::Header { words: _, kind: _, schema: _ } = it; }
fn f2236() { let _: usize = <quire_client::wire::Header>::BYTES; }
fn f2237(a0: [u8 ; quire_client::wire::Header::BYTES]) -> quire_client::wire::Header { <quire_client::wire::Header>::from_bytes(a0) }
fn f2238(a0: quire_client::wire::Header) -> [u8 ; quire_client::wire::Header::BYTES] { <quire_client::wire::Header>::to_bytes(a0) }
fn f2239(a0: quire_client::wire::Header) -> u64 { <quire_client::wire::Header>::frame_bytes(a0) }
fn f2240(a0: quire_client::wire::Header, a1: usize) -> Result<(), quire_client::wire::WireError> { <quire_client::wire::Header>::check(a0, a1) }
fn f2241() where quire_client::wire::Header: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2242() where quire_client::wire::Header: Send + Sync {}
use quire_client::wire::BatchItem as _;
fn f2244(it: quire_client::wire::BatchItem) { let _: &quire_client::Text = &it.sql; }
fn f2245(it: quire_client::wire::BatchItem) { let _: &Option<u64> = &it.changes; }
fn f2246(it: quire_client::wire::BatchItem) { let _: &quire_client::wire::Params = &it.params; }
fn f2247(it: quire_client::wire::BatchItem) { let quire_client::wire::BatchItem { sql: _, changes: _, params: _ } = it; }
fn f2248() where quire_client::wire::BatchItem: Clone + std::fmt::Debug + PartialEq {}
fn f2249() where quire_client::wire::BatchItem: Send + Sync {}
use quire_client::wire::ReadLevel as _;
use quire_client::wire::Request as _;
fn f2252() { let _: quire_client::wire::Request = quire_client::wire::Request::Leader {  }; }
fn f2253(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Client { id: a0 }; }
fn f2254(a0: quire_client::Text, a1: u64, a2: quire_client::Text) { let _: quire_client::wire::Request = quire_client::wire::Request::Open { name: a0, flags: a1, vfs: a2 }; }
fn f2255(a0: u64, a1: quire_client::Text, a2: bool) { let _: quire_client::wire::Request = quire_client::wire::Request::Prepare { database: a0, sql: a1, tail: a2 }; }
fn f2256(a0: u32, a1: u32, a2: quire_client::wire::Params) { let _: quire_client::wire::Request = quire_client::wire::Request::Exec { database: a0, statement: a1, params: a2 }; }
fn f2257(a0: u32, a1: u32, a2: quire_client::wire::Params) { let _: quire_client::wire::Request = quire_client::wire::Request::Query { database: a0, statement: a1, params: a2 }; }
fn f2258(a0: u32, a1: u32) { let _: quire_client::wire::Request = quire_client::wire::Request::Finalize { database: a0, statement: a1 }; }
fn f2259(a0: u64, a1: quire_client::Text, a2: quire_client::wire::Params) { let _: quire_client::wire::Request = quire_client::wire::Request::ExecSql { database: a0, sql: a1, params: a2 }; }
fn f2260(a0: u64, a1: quire_client::Text, a2: quire_client::wire::Params) { let _: quire_client::wire::Request = quire_client::wire::Request::QuerySql { database: a0, sql: a1, params: a2 }; }
fn f2261(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Interrupt { database: a0 }; }
fn f2262(a0: u64, a1: quire_client::Text) { let _: quire_client::wire::Request = quire_client::wire::Request::Connect { id: a0, address: a1 }; }
fn f2263(a0: u64, a1: quire_client::Text) { let _: quire_client::wire::Request = quire_client::wire::Request::Add { id: a0, address: a1 }; }
fn f2264(a0: u64, a1: Option<u64>) { let _: quire_client::wire::Request = quire_client::wire::Request::Assign { id: a0, role: a1 }; }
fn f2265(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Remove { id: a0 }; }
fn f2266(a0: quire_client::Text) { let _: quire_client::wire::Request = quire_client::wire::Request::Dump { name: a0 }; }
fn f2267(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Cluster { format: a0 }; }
fn f2268(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Transfer { id: a0 }; }
fn f2269(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Describe { format: a0 }; }
fn f2270(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Weight { weight: a0 }; }
fn f2271(a0: u64, a1: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Hello { version: a0, flags: a1 }; }
fn f2272(a0: u64, a1: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::ReadLevel { level: a0, max_staleness_ms: a1 }; }
fn f2273(a0: quire_client::Text, a1: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Digest { database: a0, flags: a1 }; }
fn f2274() { let _: quire_client::wire::Request = quire_client::wire::Request::Databases {  }; }
fn f2275(a0: quire_client::Text) { let _: quire_client::wire::Request = quire_client::wire::Request::Checkpoint { database: a0 }; }
fn f2276() { let _: quire_client::wire::Request = quire_client::wire::Request::Status {  }; }
fn f2277() { let _: quire_client::wire::Request = quire_client::wire::Request::Schema {  }; }
fn f2278() { let _: quire_client::wire::Request = quire_client::wire::Request::Sessions {  }; }
fn f2279(a0: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::EndSession { id: a0 }; }
fn f2280(a0: u64, a1: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::Replace { old: a0, new: a1 }; }
fn f2281(a0: u64, a1: [u8 ; 16], a2: u64) { let _: quire_client::wire::Request = quire_client::wire::Request::RequestId { database: a0, id: a1, age_ms: a2 }; }
fn f2282(a0: u64, a1: bytes::Bytes) { let _: quire_client::wire::Request = quire_client::wire::Request::Outcome { database: a0, outcome: a1 }; }
fn f2283(a0: u64, a1: Vec<quire_client::wire::BatchItem>) { let _: quire_client::wire::Request = quire_client::wire::Request::Batch { database: a0, statements: a1 }; }
fn f2284(a0: quire_client::wire::CatalogAction) { let _: quire_client::wire::Request = quire_client::wire::Request::Catalog { 0: a0 }; }
fn f2285(a0: quire_client::wire::ImportAction) { let _: quire_client::wire::Request = quire_client::wire::Request::Import { 0: a0 }; }
fn f2286(a0: quire_client::Text) { let _: quire_client::wire::Request = quire_client::wire::Request::Backup { name: a0 }; }
fn f2287(a0: quire_client::wire::ScheduleAction) { let _: quire_client::wire::Request = quire_client::wire::Request::Schedule { 0: a0 }; }
fn f2288(a0: u64, a1: quire_client::DatabaseVersion) { let _: quire_client::wire::Request = quire_client::wire::Request::Watch { database: a0, seen: a1 }; }
fn f2289(a0: quire_client::Text) { let _: quire_client::wire::Request = quire_client::wire::Request::Auth { token: a0 }; }
fn f2290(it: quire_client::wire::Request) { use quire_client::wire::Request as E; match it { E::Leader { .. } | E::Client { .. } | E::Open { .. } | E::Prepare { .. } | E::Exec { .. } | E::Query { .. } | E::Finalize { .. } | E::ExecSql { .. } | E::QuerySql { .. } | E::Interrupt { .. } | E::Connect { .. } | E::Add { .. } | E::Assign { .. } | E::Remove { .. } | E::Dump { .. } | E::Cluster { .. } | E::Transfer { .. } | E::Describe { .. } | E::Weight { .. } | E::Hello { .. } | E::ReadLevel { .. } | E::Digest { .. } | E::Databases { .. } | E::Checkpoint { .. } | E::Status { .. } | E::Schema { .. } | E::Sessions { .. } | E::EndSession { .. } | E::Replace { .. } | E::RequestId { .. } | E::Outcome { .. } | E::Batch { .. } | E::Catalog { .. } | E::Import { .. } | E::Backup { .. } | E::Schedule { .. } | E::Watch { .. } | E::Auth { .. } => {} } }
fn f2291<'s>(a0: &'s quire_client::wire::Request) -> u8 { <quire_client::wire::Request>::kind(a0) }
fn f2292<'s>(a0: &'s quire_client::wire::Request) -> u8 { <quire_client::wire::Request>::schema(a0) }
fn f2293(a0: &quire_client::wire::Frame) -> Result<quire_client::wire::Request, quire_client::wire::WireError> { <quire_client::wire::Request>::decode(a0) }
fn f2294<'s>(a0: &'s quire_client::wire::Request, a1: &mut bytes::BytesMut) -> Result<(), quire_client::wire::WireError> { <quire_client::wire::Request>::encode(a0, a1) }
fn f2295<'s>(a0: &'s quire_client::wire::Request) -> u64 { <quire_client::wire::Request>::encoded_bytes_max(a0) }
fn f2296() where quire_client::wire::Request: Clone + std::fmt::Debug + PartialEq {}
fn f2297() where quire_client::wire::Request: Send + Sync {}
use quire_client::wire::Dialect as _;
fn f2299(it: quire_client::wire::Dialect) { let _: &bool = &it.legacy; }
fn f2300(it: quire_client::wire::Dialect) { let _: &bool = &it.roles; }
fn f2301(it: quire_client::wire::Dialect) { let quire_client::wire::Dialect { legacy: _, roles: _ } = it; }
fn f2302() where quire_client::wire::Dialect: Default {}
fn f2303() where quire_client::wire::Dialect: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2304() where quire_client::wire::Dialect: Send + Sync {}
use quire_client::wire::File as _;
fn f2306(it: quire_client::wire::File) { let _: &quire_client::Text = &it.name; }
fn f2307(it: quire_client::wire::File) { let _: &bytes::Bytes = &it.content; }
fn f2308(it: quire_client::wire::File) { let quire_client::wire::File { name: _, content: _ } = it; }
fn f2309() where quire_client::wire::File: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2310() where quire_client::wire::File: Send + Sync {}
use quire_client::wire::NodeInfo as _;
use quire_client::wire::Response as _;
fn f2313(a0: u64, a1: quire_client::Text) { let _: quire_client::wire::Response = quire_client::wire::Response::Failure { code: a0, message: a1 }; }
fn f2314(a0: u64, a1: quire_client::Text) { let _: quire_client::wire::Response = quire_client::wire::Response::Node { id: a0, address: a1 }; }
fn f2315(a0: quire_client::Text) { let _: quire_client::wire::Response = quire_client::wire::Response::NodeLegacy { address: a0 }; }
fn f2316(a0: u64) { let _: quire_client::wire::Response = quire_client::wire::Response::Welcome { heartbeat_timeout_ms: a0 }; }
fn f2317(a0: Vec<quire_client::NodeInfo>) { let _: quire_client::wire::Response = quire_client::wire::Response::Nodes { nodes: a0 }; }
fn f2318(a0: u32) { let _: quire_client::wire::Response = quire_client::wire::Response::Db { id: a0 }; }
fn f2319(a0: u32, a1: u32, a2: u64, a3: Option<u64>) { let _: quire_client::wire::Response = quire_client::wire::Response::Stmt { database: a0, statement: a1, params: a2, tail: a3 }; }
fn f2320(a0: i64, a1: u64) { let _: quire_client::wire::Response = quire_client::wire::Response::Result { last_insert_id: a0, rows_affected: a1 }; }
fn f2321(a0: bytes::Bytes) { let _: quire_client::wire::Response = quire_client::wire::Response::Rows { 0: a0 }; }
fn f2322() { let _: quire_client::wire::Response = quire_client::wire::Response::Empty {  }; }
fn f2323(a0: Vec<quire_client::wire::File>) { let _: quire_client::wire::Response = quire_client::wire::Response::Files { files: a0 }; }
fn f2324(a0: u64, a1: u64) { let _: quire_client::wire::Response = quire_client::wire::Response::Metadata { failure_domain: a0, weight: a1 }; }
fn f2325(a0: u64, a1: u64) { let _: quire_client::wire::Response = quire_client::wire::Response::HelloOk { version: a0, node: a1 }; }
fn f2326(a0: quire_client::Digest) { let _: quire_client::wire::Response = quire_client::wire::Response::DigestOk { 0: a0 }; }
fn f2327(a0: Vec<quire_client::Text>) { let _: quire_client::wire::Response = quire_client::wire::Response::DatabasesOk { names: a0 }; }
fn f2328(a0: quire_client::Status) { let _: quire_client::wire::Response = quire_client::wire::Response::StatusOk { 0: a0 }; }
fn f2329(a0: quire_client::SchemaStatus) { let _: quire_client::wire::Response = quire_client::wire::Response::SchemaOk { 0: a0 }; }
fn f2330(a0: quire_client::Sessions) { let _: quire_client::wire::Response = quire_client::wire::Response::SessionsOk { 0: a0 }; }
fn f2331(a0: u64) { let _: quire_client::wire::Response = quire_client::wire::Response::SessionEnded { what: a0 }; }
fn f2332(a0: i64, a1: u64, a2: bytes::Bytes) { let _: quire_client::wire::Response = quire_client::wire::Response::AlreadyExecuted { last_insert_id: a0, rows_affected: a1, outcome: a2 }; }
fn f2333(a0: u64, a1: u32) { let _: quire_client::wire::Response = quire_client::wire::Response::ImportOk { id: a0, pages: a1 }; }
fn f2334(a0: quire_client::DatabaseVersion) { let _: quire_client::wire::Response = quire_client::wire::Response::WatchOk { 0: a0 }; }
fn f2335(a0: Vec<quire_client::ScheduleStatus>) { let _: quire_client::wire::Response = quire_client::wire::Response::SchedulesOk { 0: a0 }; }
fn f2336(it: quire_client::wire::Response) { use quire_client::wire::Response as E; match it { E::Failure { .. } | E::Node { .. } | E::NodeLegacy { .. } | E::Welcome { .. } | E::Nodes { .. } | E::Db { .. } | E::Stmt { .. } | E::Result { .. } | E::Rows { .. } | E::Empty { .. } | E::Files { .. } | E::Metadata { .. } | E::HelloOk { .. } | E::DigestOk { .. } | E::DatabasesOk { .. } | E::StatusOk { .. } | E::SchemaOk { .. } | E::SessionsOk { .. } | E::SessionEnded { .. } | E::AlreadyExecuted { .. } | E::ImportOk { .. } | E::WatchOk { .. } | E::SchedulesOk { .. } => {} } }
fn f2337(a0: u64, a1: &str) -> quire_client::wire::Response { <quire_client::wire::Response>::failure(a0, a1) }
fn f2338(a0: quire_client::wire::Answer) -> Option<quire_client::wire::Response> { <quire_client::wire::Response>::for_answer(a0) }
fn f2339<'s>(a0: &'s quire_client::wire::Response) -> u8 { <quire_client::wire::Response>::kind(a0) }
fn f2340<'s>(a0: &'s quire_client::wire::Response) -> u8 { <quire_client::wire::Response>::schema(a0) }
fn f2341(a0: &quire_client::wire::Frame) -> Result<quire_client::wire::Response, quire_client::wire::WireError> { <quire_client::wire::Response>::decode(a0) }
fn f2342(a0: &quire_client::wire::Frame, a1: quire_client::wire::Dialect) -> Result<quire_client::wire::Response, quire_client::wire::WireError> { <quire_client::wire::Response>::decode_as(a0, a1) }
fn f2343<'s>(a0: &'s quire_client::wire::Response, a1: &mut bytes::BytesMut) -> Result<(), quire_client::wire::WireError> { <quire_client::wire::Response>::encode(a0, a1) }
fn f2344() where quire_client::wire::Response: Clone + std::fmt::Debug + PartialEq {}
fn f2345() where quire_client::wire::Response: Send + Sync {}
use quire_client::wire::Status as _;
use quire_client::wire::StatusMember as _;
fn f2348(it: quire_client::wire::StatusMember) { let _: &u64 = &it.id; }
fn f2349(it: quire_client::wire::StatusMember) { let _: &quire_client::Text = &it.address; }
fn f2350(it: quire_client::wire::StatusMember) { let _: &u64 = &it.role; }
fn f2351(it: quire_client::wire::StatusMember) { let _: &u64 = &it.answered_ms; }
fn f2352(it: quire_client::wire::StatusMember) { let _: &quire_client::Text = &it.last_error; }
fn f2353(it: quire_client::wire::StatusMember) { let _: &u64 = &it.missing_entries; }
fn f2354(it: quire_client::wire::StatusMember) { let _: &u64 = &it.room_bytes; }
fn f2355(it: quire_client::wire::StatusMember) { let quire_client::wire::StatusMember { id: _, address: _, role: _, answered_ms: _, last_error: _, missing_entries: _, room_bytes: _ } = it; }
fn f2356() where quire_client::wire::StatusMember: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2357() where quire_client::wire::StatusMember: Send + Sync {}
use quire_client::wire::Batch as _;
fn f2359() { let _: quire_client::wire::Batch = quire_client::wire::Batch::More {  }; }
fn f2360() { let _: quire_client::wire::Batch = quire_client::wire::Batch::Full {  }; }
fn f2361(it: quire_client::wire::Batch) { use quire_client::wire::Batch as E; match it { E::More { .. } | E::Full { .. } => {} } }
fn f2362() where quire_client::wire::Batch: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2363() where quire_client::wire::Batch: Send + Sync {}
use quire_client::wire::End as _;
fn f2365() { let _: quire_client::wire::End = quire_client::wire::End::Done {  }; }
fn f2366() { let _: quire_client::wire::End = quire_client::wire::End::Part {  }; }
fn f2367(it: quire_client::wire::End) { use quire_client::wire::End as E; match it { E::Done { .. } | E::Part { .. } => {} } }
fn f2368(a0: &[u8]) -> Result<quire_client::wire::End, quire_client::wire::WireError> { <quire_client::wire::End>::of(a0) }
fn f2369() where quire_client::wire::End: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2370() where quire_client::wire::End: Send + Sync {}
use quire_client::wire::RowsDecoder as _;
fn f2372<'a, 's>(a0: &'s quire_client::wire::RowsDecoder<'a>) -> usize { <quire_client::wire::RowsDecoder<'a>>::rest_bytes(a0) }
fn f2373<'a>(a0: &'a [u8]) -> Result<quire_client::wire::RowsDecoder<'a>, quire_client::wire::WireError> { <quire_client::wire::RowsDecoder<'a>>::new(a0) }
fn f2374<'a, 's>(a0: &'s quire_client::wire::RowsDecoder<'a>) -> &'s [&'a [u8]] { <quire_client::wire::RowsDecoder<'a>>::names(a0) }
fn f2375<'a, 's>(a0: &'s mut quire_client::wire::RowsDecoder<'a>, a1: &mut Vec<quire_client::wire::ValueRef<'a>>) -> Result<quire_client::wire::Step, quire_client::wire::WireError> { <quire_client::wire::RowsDecoder<'a>>::next_row(a0, a1) }
use quire_client::wire::RowsEncoder as _;
fn f2377() { let _: usize = <quire_client::wire::RowsEncoder>::BATCH_BYTES; }
fn f2378() -> quire_client::wire::Answer { <quire_client::wire::RowsEncoder>::too_long() }
fn f2379<'a>(a0: impl IntoIterator<Item = &'a [u8]>) -> quire_client::wire::RowsEncoder { <quire_client::wire::RowsEncoder>::new(a0) }
fn f2380(a0: quire_client::wire::RowsEncoder, a1: usize, a2: usize) -> quire_client::wire::RowsEncoder { <quire_client::wire::RowsEncoder>::with_limits(a0, a1, a2) }
fn f2381<'s>(a0: &'s quire_client::wire::RowsEncoder) -> usize { <quire_client::wire::RowsEncoder>::columns(a0) }
fn f2382<'s>(a0: &'s quire_client::wire::RowsEncoder) -> usize { <quire_client::wire::RowsEncoder>::rows(a0) }
fn f2383<'s>(a0: &'s mut quire_client::wire::RowsEncoder, a1: &mut bytes::BytesMut) { <quire_client::wire::RowsEncoder>::begin(a0, a1) }
fn f2384<'s>(a0: &'s mut quire_client::wire::RowsEncoder, a1: &mut bytes::BytesMut, a2: &[quire_client::wire::ValueRef<'_>]) -> Result<quire_client::wire::Batch, quire_client::wire::WireError> { <quire_client::wire::RowsEncoder>::row(a0, a1, a2) }
fn f2385<'s>(a0: &'s mut quire_client::wire::RowsEncoder, a1: &mut bytes::BytesMut, a2: quire_client::wire::End) -> Result<(), quire_client::wire::WireError> { <quire_client::wire::RowsEncoder>::finish(a0, a1, a2) }
fn f2386<'s>(a0: &'s mut quire_client::wire::RowsEncoder, a1: &mut bytes::BytesMut) { <quire_client::wire::RowsEncoder>::abandon(a0, a1) }
fn f2387() where quire_client::wire::RowsEncoder: Clone + std::fmt::Debug {}
fn f2388() where quire_client::wire::RowsEncoder: Send + Sync {}
use quire_client::wire::Step as _;
fn f2390() { let _: quire_client::wire::Step = quire_client::wire::Step::Row {  }; }
fn f2391(a0: quire_client::wire::End) { let _: quire_client::wire::Step = quire_client::wire::Step::End { 0: a0 }; }
fn f2392(it: quire_client::wire::Step) { use quire_client::wire::Step as E; match it { E::Row { .. } | E::End { .. } => {} } }
fn f2393() where quire_client::wire::Step: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2394() where quire_client::wire::Step: Send + Sync {}
use quire_client::wire::SchemaNode as _;
use quire_client::wire::SchemaStatus as _;
use quire_client::wire::SessionInfo as _;
use quire_client::wire::Sessions as _;
use quire_client::wire::BadParameter as _;
fn f2400(a0: quire_client::wire::BadParameter) -> quire_client::wire::Answer { <quire_client::wire::BadParameter>::answer(a0) }
fn f2401(a0: quire_client::wire::BadParameter) -> quire_base::Fate { <quire_client::wire::BadParameter>::fate(a0) }
fn f2402() where quire_client::wire::BadParameter: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2403() where quire_client::wire::BadParameter: Send + Sync {}
use quire_client::wire::Declared as _;
fn f2405() { let _: quire_client::wire::Declared = quire_client::wire::Declared::Plain {  }; }
fn f2406() { let _: quire_client::wire::Declared = quire_client::wire::Declared::Time {  }; }
fn f2407() { let _: quire_client::wire::Declared = quire_client::wire::Declared::Boolean {  }; }
fn f2408(it: quire_client::wire::Declared) { use quire_client::wire::Declared as E; match it { E::Plain { .. } | E::Time { .. } | E::Boolean { .. } => {} } }
fn f2409(a0: quire_client::wire::Declared, a1: quire_client::wire::ValueRef<'_>) -> quire_client::wire::ValueRef<'_> { <quire_client::wire::Declared>::show(a0, a1) }
fn f2410(a0: Option<&str>) -> quire_client::wire::Declared { <quire_client::wire::Declared>::of(a0) }
fn f2411(a0: quire_client::wire::Declared, a1: quire_client::wire::ValueRef<'_>) -> quire_client::wire::ValueRef<'_> { <quire_client::wire::Declared>::convert(a0, a1) }
fn f2412() where quire_client::wire::Declared: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2413() where quire_client::wire::Declared: Send + Sync {}
use quire_client::wire::Params as _;
fn f2415() where quire_client::wire::Params: std::fmt::Debug {}
fn f2416() { let _: usize = <quire_client::wire::Params>::NARROW_MAX; }
fn f2417<'a>(a0: impl IntoIterator<Item = quire_client::wire::ValueRef<'a>>) -> quire_client::wire::Params { <quire_client::wire::Params>::new(a0) }
fn f2418(a0: quire_client::wire::Params) -> quire_client::wire::Params { <quire_client::wire::Params>::widened(a0) }
fn f2419<'s>(a0: &'s quire_client::wire::Params) -> usize { <quire_client::wire::Params>::len(a0) }
fn f2420<'s>(a0: &'s quire_client::wire::Params) -> bool { <quire_client::wire::Params>::is_empty(a0) }
fn f2421<'s>(a0: &'s quire_client::wire::Params) -> u8 { <quire_client::wire::Params>::schema(a0) }
fn f2422<'s>(a0: &'s quire_client::wire::Params) -> Result<Vec<quire_client::Value>, quire_client::wire::BadParameter> { <quire_client::wire::Params>::to_values(a0) }
fn f2423<'s>(a0: &'s quire_client::wire::Params) -> quire_client::wire::value::ParamsIter<'s> { <quire_client::wire::Params>::iter(a0) }
fn f2424<'s>(a0: &'s quire_client::wire::Params) -> u64 { <quire_client::wire::Params>::encoded_bytes_max(a0) }
fn f2425() where quire_client::wire::Params: Clone + Default + PartialEq + Eq {}
fn f2426() where quire_client::wire::Params: Send + Sync {}
use quire_config::local::IDENTITY_FILE as _;
fn f2428() { let _: &&str = &quire_config::local::IDENTITY_FILE; }
use quire_config::local::CONTROL_SOCKET as _;
fn f2430() { let _: &&str = &quire_config::local::CONTROL_SOCKET; }
use quire_config::local::TUNNEL as _;
fn f2432() { let _: &[u8 ; 8] = &quire_config::local::TUNNEL; }
use quire_config::local::last_address as _;
fn f2434(a0: &std::path::Path) -> Option<String> { quire_config::local::last_address(a0) }
use quire_config::local::on_this_machine as _;
fn f2436(a0: &[String]) -> Vec<String> { quire_config::local::on_this_machine(a0) }
use quire_config::local::look_up_here as _;
fn f2438(a0: &str) -> std::io::Result<Vec<std::net::SocketAddr>> { quire_config::local::look_up_here(a0) }
use quire_config::local::short_path as _;
fn f2440(a0: &std::path::Path) -> std::io::Result<(std::path::PathBuf, rustix::fd::OwnedFd)> { quire_config::local::short_path(a0) }
use quire_config::local::connect_control as _;
async fn f2442(a0: &std::path::Path) -> std::io::Result<tokio::net::UnixStream> { quire_config::local::connect_control(a0).await }
use quire_events::backoff::Backoff as _;
fn f2444() where quire_events::backoff::Backoff: Default {}
fn f2445() { let _: quire_events::backoff::Backoff = <quire_events::backoff::Backoff>::SHORT; }
fn f2446(a0: std::time::Duration, a1: std::time::Duration, a2: f64, a3: f64) -> Result<quire_events::backoff::Backoff, quire_events::backoff::InvalidBackoff> { <quire_events::backoff::Backoff>::new(a0, a1, a2, a3) }
fn f2447<'s>(a0: &'s quire_events::backoff::Backoff, a1: u32) -> std::time::Duration { <quire_events::backoff::Backoff>::pause(a0, a1) }
fn f2448() where quire_events::backoff::Backoff: Clone + Copy + std::fmt::Debug + PartialEq {}
fn f2449() where quire_events::backoff::Backoff: Send + Sync {}
use quire_events::backoff::InvalidBackoff as _;
fn f2451() where quire_events::backoff::InvalidBackoff: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2452() where quire_events::backoff::InvalidBackoff: Send + Sync {}
use quire_events::backoff::Pacer as _;
fn f2454(a0: quire_events::backoff::Backoff) -> quire_events::backoff::Pacer { <quire_events::backoff::Pacer>::new(a0) }
fn f2455<'s>(a0: &'s mut quire_events::backoff::Pacer) -> std::time::Duration { <quire_events::backoff::Pacer>::next_pause(a0) }
fn f2456<'s>(a0: &'s mut quire_events::backoff::Pacer) { <quire_events::backoff::Pacer>::reset(a0) }
fn f2457() where quire_events::backoff::Pacer: Clone + std::fmt::Debug {}
fn f2458() where quire_events::backoff::Pacer: Send + Sync {}
use quire_events::checkpoint::Checkpoint as _;
fn f2460(it: quire_events::checkpoint::Checkpoint) { let _: &String = &it.name; }
fn f2461(it: quire_events::checkpoint::Checkpoint) { let _: &String = &it.part; }
fn f2462(it: quire_events::checkpoint::Checkpoint) { let quire_events::checkpoint::Checkpoint { name: _, part: _ } = it; }
fn f2463(a0: impl Into<String>, a1: impl Into<String>) -> quire_events::checkpoint::Checkpoint { <quire_events::checkpoint::Checkpoint>::new(a0, a1) }
async fn f2464<'s>(a0: &'s quire_events::checkpoint::Checkpoint, a1: &dyn quire_events::db::Database) -> Result<quire_events::checkpoint::Progress, quire_events::db::DbError> { <quire_events::checkpoint::Checkpoint>::load(a0, a1).await }
async fn f2465<'s>(a0: &'s quire_events::checkpoint::Checkpoint, a1: &dyn quire_events::db::Database, a2: u64, a3: quire_events::checkpoint::Progress, a4: Option<&quire_events::lease::Fence>) -> Result<(), quire_events::checkpoint::Error> { <quire_events::checkpoint::Checkpoint>::save(a0, a1, a2, a3, a4).await }
async fn f2466<'s>(a0: &'s quire_events::checkpoint::Checkpoint, a1: &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError> { <quire_events::checkpoint::Checkpoint>::remove(a0, a1).await }
fn f2467<'s>(a0: &'s quire_events::checkpoint::Checkpoint) -> quire_events::db::Statement { <quire_events::checkpoint::Checkpoint>::select(a0) }
fn f2468<'s>(a0: &'s quire_events::checkpoint::Checkpoint, a1: quire_events::db::Dialect, a2: u64, a3: quire_events::checkpoint::Progress) -> Result<Vec<quire_events::db::Statement>, quire_events::db::DbError> { <quire_events::checkpoint::Checkpoint>::statements(a0, a1, a2, a3) }
fn f2469() where quire_events::checkpoint::Checkpoint: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2470() where quire_events::checkpoint::Checkpoint: Send + Sync {}
use quire_events::checkpoint::Progress as _;
fn f2472(it: quire_events::checkpoint::Progress) { let _: &u64 = &it.position; }
fn f2473(it: quire_events::checkpoint::Progress) { let _: &Option<bytes::Bytes> = &it.state; }
fn f2474(it: quire_events::checkpoint::Progress) { let quire_events::checkpoint::Progress { position: _, state: _ } = it; }
fn f2475(a0: Option<quire_events::db::Row>) -> Result<quire_events::checkpoint::Progress, quire_events::db::DbError> { <quire_events::checkpoint::Progress>::from_row(a0) }
fn f2476() where quire_events::checkpoint::Progress: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2477() where quire_events::checkpoint::Progress: Send + Sync {}
use quire_events::checkpoint::Error as _;
fn f2479() { let _: quire_events::checkpoint::Error = quire_events::checkpoint::Error::Moved {  }; }
fn f2480() { let _: quire_events::checkpoint::Error = quire_events::checkpoint::Error::Fenced {  }; }
fn f2481(a0: quire_events::db::DbError) { let _: quire_events::checkpoint::Error = quire_events::checkpoint::Error::Db { 0: a0 }; }
fn f2482(it: quire_events::checkpoint::Error) { use quire_events::checkpoint::Error as E; match it { E::Moved { .. } | E::Fenced { .. } | E::Db { .. } => {} } }
fn f2483() where quire_events::checkpoint::Error: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2484() where quire_events::checkpoint::Error: Send + Sync {}
use quire_events::clock::Clock as _;
fn f2486<'s, X: quire_events::clock::Clock>(a0: &'s X) -> std::time::SystemTime { <X as quire_events::clock::Clock>::now(a0) }
fn f2487<'s, X: quire_events::clock::Clock>(a0: &'s X) -> std::time::Duration { <X as quire_events::clock::Clock>::monotonic(a0) }
async fn f2488<'s, X: quire_events::clock::Clock>(a0: &'s X, a1: std::time::Duration) { <X as quire_events::clock::Clock>::sleep_until(a0, a1).await }
fn f2489<'s, X: quire_events::clock::Clock>(a0: &'s X) -> bool { <X as quire_events::clock::Clock>::defers_to_database(a0) }
struct f2490<X>(X); #[quire_events::async_trait] impl<X> quire_events::clock::Clock for f2490<X> where Self: Send + Sync + 'static { fn now (&self) -> std::time::SystemTime  { panic!() } fn monotonic (&self) -> std::time::Duration  { panic!() } async fn sleep_until (&self, time : std::time::Duration)  { panic!() } }
use quire_events::clock::SystemClock as _;
fn f2492() where quire_events::clock::SystemClock: quire_events::clock::Clock {}
fn f2493() where quire_events::clock::SystemClock: Clone + Copy + std::fmt::Debug + Default {}
fn f2494() where quire_events::clock::SystemClock: Send + Sync {}
use quire_events::clock::ManualClock as _;
fn f2496(a0: std::time::SystemTime) -> quire_events::clock::ManualClock { <quire_events::clock::ManualClock>::new(a0) }
fn f2497<'s>(a0: &'s quire_events::clock::ManualClock, a1: std::time::Duration) { <quire_events::clock::ManualClock>::advance(a0, a1) }
fn f2498() where quire_events::clock::ManualClock: quire_events::clock::Clock {}
fn f2499() where quire_events::clock::ManualClock: std::fmt::Debug {}
fn f2500() where quire_events::clock::ManualClock: Send + Sync {}
use quire_events::conductor::Codec as _;
fn f2502(a0: impl Into<String>) -> quire_events::conductor::Codec { <quire_events::conductor::Codec>::new(a0) }
fn f2503<T: serde::Serialize + serde::de::DeserializeOwned + std::any::Any + Send + Sync>(a0: quire_events::conductor::Codec, a1: &str) -> quire_events::conductor::Codec { <quire_events::conductor::Codec>::register::<T>(a0, a1) }
fn f2504(a0: quire_events::conductor::Codec, a1: quire_events::payload::Upcasters) -> quire_events::conductor::Codec { <quire_events::conductor::Codec>::upcasters(a0, a1) }
fn f2505<'s, T: std::any::Any>(a0: &'s quire_events::conductor::Codec, a1: &T) -> Result<quire_events::conductor::Event, quire_events::conductor::Error> { <quire_events::conductor::Codec>::encode::<T>(a0, a1) }
fn f2506<'s>(a0: &'s quire_events::conductor::Codec, a1: quire_events::conductor::Event) -> Result<quire_events::conductor::Message, quire_events::conductor::Error> { <quire_events::conductor::Codec>::decode(a0, a1) }
fn f2507() where quire_events::conductor::Codec: Default {}
fn f2508() where quire_events::conductor::Codec: Send + Sync {}
use quire_events::conductor::Message as _;
fn f2510(it: quire_events::conductor::Message) { let _: &u64 = &it.version; }
fn f2511(it: quire_events::conductor::Message) { let _: &String = &it.type_name; }
fn f2512(it: quire_events::conductor::Message) { let _: &std::time::SystemTime = &it.time; }
fn f2513(it: quire_events::conductor::Message) { let _: &String = &it.revision_vcs; }
fn f2514<'s, T: std::any::Any>(a0: &'s quire_events::conductor::Message) -> Option<&'s T> { <quire_events::conductor::Message>::get::<T>(a0) }
fn f2515() where quire_events::conductor::Message: std::fmt::Debug {}
fn f2516() where quire_events::conductor::Message: Send + Sync {}
use quire_events::conductor::Db as _;
async fn f2518(a0: std::sync::Arc<dyn quire_events::db::Database>) -> Result<quire_events::conductor::Db, quire_events::conductor::Error> { <quire_events::conductor::Db>::open(a0).await }
async fn f2519(a0: std::sync::Arc<dyn quire_events::db::Database>, a1: &str) -> Result<quire_events::conductor::Db, quire_events::conductor::Error> { <quire_events::conductor::Db>::open_named(a0, a1).await }
fn f2520<'s>(a0: &'s quire_events::conductor::Db) -> quire_events::feed::SqlFeed { <quire_events::conductor::Db>::feed(a0) }
async fn f2521<'a, T, E: From<quire_events::conductor::Error>>(a0: &'a quire_events::conductor::Db, a1: impl for<'t> FnMut (&'t mut quire_events::conductor::TxReadOnly<'a>) -> futures::future::BoxFuture<'t, Result<T, E>>) -> Result<T, E> { <quire_events::conductor::Db>::tx_read_only::<T, E>(a0, a1).await }
async fn f2522<'a, T, E: From<quire_events::conductor::Error>>(a0: &'a quire_events::conductor::Db, a1: impl for<'t> FnMut (&'t mut quire_events::conductor::TxRw<'a>) -> futures::future::BoxFuture<'t, Result<T, E>>) -> Result<T, E> { <quire_events::conductor::Db>::tx_rw::<T, E>(a0, a1).await }
fn f2523() where quire_events::conductor::Db: quire_events::conductor::Listener {}
fn f2524() where quire_events::conductor::Db: Clone {}
fn f2525() where quire_events::conductor::Db: Send + Sync {}
use quire_events::conductor::Listener as _;
async fn f2527<'s, X: quire_events::conductor::Listener>(a0: &'s X, a1: &mut (dyn FnMut () + Send), a2: &mut (dyn FnMut (u64) -> Result<(), quire_events::conductor::Error> + Send)) -> quire_events::conductor::Error { <X as quire_events::conductor::Listener>::listen_event_inserted(a0, a1, a2).await }
struct f2528<X>(X); #[quire_events::async_trait] impl<X> quire_events::conductor::Listener for f2528<X> where Self: Send + Sync { async fn listen_event_inserted (&self, on_ready : &mut (dyn FnMut () + Send), on_inserted : &mut (dyn FnMut (u64) -> Result<(), quire_events::conductor::Error> + Send),) -> quire_events::conductor::Error  { panic!() } }
use quire_events::conductor::Error as _;
fn f2530() { let _: quire_events::conductor::Error = quire_events::conductor::Error::VersionMismatch {  }; }
fn f2531() { let _: quire_events::conductor::Error = quire_events::conductor::Error::OutOfSync {  }; }
fn f2532(a0: quire_events::BoxError) { let _: quire_events::conductor::Error = quire_events::conductor::Error::Veto { 0: a0 }; }
fn f2533(a0: quire_events::BoxError) { let _: quire_events::conductor::Error = quire_events::conductor::Error::Stateful { 0: a0 }; }
fn f2534(a0: i32, a1: quire_events::BoxError) { let _: quire_events::conductor::Error = quire_events::conductor::Error::Reactor { 0: a0, 1: a1 }; }
fn f2535(a0: i32) { let _: quire_events::conductor::Error = quire_events::conductor::Error::UnknownProjection { 0: a0 }; }
fn f2536(a0: i32) { let _: quire_events::conductor::Error = quire_events::conductor::Error::ProjectionIdCollision { 0: a0 }; }
fn f2537() { let _: quire_events::conductor::Error = quire_events::conductor::Error::SyncInProgress {  }; }
fn f2538() { let _: quire_events::conductor::Error = quire_events::conductor::Error::AlreadyListening {  }; }
fn f2539() { let _: quire_events::conductor::Error = quire_events::conductor::Error::NothingToListenTo {  }; }
fn f2540() { let _: quire_events::conductor::Error = quire_events::conductor::Error::NoMoreEvents {  }; }
fn f2541(a0: String) { let _: quire_events::conductor::Error = quire_events::conductor::Error::NotRegistered { 0: a0 }; }
fn f2542(a0: quire_events::payload::Error) { let _: quire_events::conductor::Error = quire_events::conductor::Error::Payload { 0: a0 }; }
fn f2543(a0: quire_events::log::Error) { let _: quire_events::conductor::Error = quire_events::conductor::Error::Log { 0: a0 }; }
fn f2544(it: quire_events::conductor::Error) { use quire_events::conductor::Error as E; match it { E::VersionMismatch { .. } | E::OutOfSync { .. } | E::Veto { .. } | E::Stateful { .. } | E::Reactor { .. } | E::UnknownProjection { .. } | E::ProjectionIdCollision { .. } | E::SyncInProgress { .. } | E::AlreadyListening { .. } | E::NothingToListenTo { .. } | E::NoMoreEvents { .. } | E::NotRegistered { .. } | E::Payload { .. } | E::Log { .. } => {} } }
fn f2545<'s>(a0: &'s quire_events::conductor::Error) -> Option<&'s quire_events::db::DbError> { <quire_events::conductor::Error>::db(a0) }
fn f2546() where quire_events::conductor::Error: From<quire_events::log::Error> {}
fn f2547() where quire_events::conductor::Error: From<quire_events::db::DbError> {}
fn f2548() where quire_events::conductor::Error: From<quire_events::payload::Error> {}
fn f2549() where quire_events::conductor::Error: std::fmt::Debug + std::error::Error {}
fn f2550() where quire_events::conductor::Error: Send + Sync {}
use quire_events::conductor::EventIterator as _;
async fn f2552<'o, 's>(a0: &'s mut quire_events::conductor::EventIterator<'o>, a1: i64) -> Result<(), quire_events::conductor::Error> { <quire_events::conductor::EventIterator<'o>>::reset(a0, a1).await }
async fn f2553<'o, 's>(a0: &'s mut quire_events::conductor::EventIterator<'o>, a1: isize) -> Result<Vec<quire_events::conductor::Message>, quire_events::conductor::Error> { <quire_events::conductor::EventIterator<'o>>::next(a0, a1).await }
use quire_events::conductor::Listen as _;
fn f2555(it: quire_events::conductor::Listen) { let _: &Option<std::sync::Arc<dyn quire_events::conductor::Listener>> = &it.listener; }
fn f2556(it: quire_events::conductor::Listen) { let _: &Option<futures::stream::BoxStream<'static, ()>> = &it.poller; }
fn f2557(it: quire_events::conductor::Listen) { let _: &tokio_util::sync::CancellationToken = &it.stop; }
fn f2558(it: quire_events::conductor::Listen) { let quire_events::conductor::Listen { listener: _, poller: _, stop: _ } = it; }
fn f2559() where quire_events::conductor::Listen: Default {}
use quire_events::conductor::poll_every as _;
fn f2562(a0: std::time::Duration) -> futures::stream::BoxStream<'static, ()> { quire_events::conductor::poll_every(a0) }
use quire_events::conductor::ApplyError as _;
fn f2564() { let _: quire_events::conductor::ApplyError = quire_events::conductor::ApplyError::OutOfSync {  }; }
fn f2565(a0: quire_events::BoxError) { let _: quire_events::conductor::ApplyError = quire_events::conductor::ApplyError::Failed { 0: a0 }; }
fn f2566(it: quire_events::conductor::ApplyError) { use quire_events::conductor::ApplyError as E; match it { E::OutOfSync { .. } | E::Failed { .. } => {} } }
fn f2567() where quire_events::conductor::ApplyError: std::fmt::Debug {}
fn f2568() where quire_events::conductor::ApplyError: Send + Sync {}
use quire_events::conductor::Commit as _;
fn f2570<'a>(it: quire_events::conductor::Commit<'a>) { let _: futures::future::BoxFuture<'a, Result<(), quire_events::BoxError>> = it; }
use quire_events::conductor::Reactor as _;
fn f2572<'s, X: quire_events::conductor::Reactor>(a0: &'s X) -> i32 { <X as quire_events::conductor::Reactor>::projection_id(a0) }
async fn f2573<'s, X: quire_events::conductor::Reactor>(a0: &'s X, a1: &quire_events::conductor::Message, a2: &mut quire_events::conductor::TxReadOnly<'_>) -> Result<(), quire_events::BoxError> { <X as quire_events::conductor::Reactor>::react(a0, a1, a2).await }
fn f2574<'s, X: quire_events::conductor::Reactor>(a0: &'s X) -> Option<&'s [&'s str]> { <X as quire_events::conductor::Reactor>::event_types(a0) }
fn f2575<'s, X: quire_events::conductor::Reactor>(a0: &'s X) -> quire_events::backoff::Backoff { <X as quire_events::conductor::Reactor>::backoff(a0) }
struct f2576<X>(X); #[quire_events::async_trait] impl<X> quire_events::conductor::Reactor for f2576<X> where Self: Send + Sync { fn projection_id (&self) -> i32  { panic!() } async fn react (&self, event : &quire_events::conductor::Message, tx : &mut quire_events::conductor::TxReadOnly<'_>) -> Result<(), quire_events::BoxError>  { panic!() } }
use quire_events::conductor::StatefulProcessor as _;
async fn f2578<'a, X: quire_events::conductor::StatefulProcessor>(a0: &'a X, a1: u64, a2: &quire_events::conductor::Message) -> Result<quire_events::conductor::Commit<'a>, quire_events::conductor::ApplyError> { <X as quire_events::conductor::StatefulProcessor>::apply(a0, a1, a2).await }
async fn f2579<'s, X: quire_events::conductor::StatefulProcessor>(a0: &'s X) -> Result<u64, quire_events::BoxError> { <X as quire_events::conductor::StatefulProcessor>::version(a0).await }
fn f2580<'s, X: quire_events::conductor::StatefulProcessor>(a0: &'s X) -> Option<&'s [&'s str]> { <X as quire_events::conductor::StatefulProcessor>::event_types(a0) }
fn f2581<'s, X: quire_events::conductor::StatefulProcessor>(a0: &'s X) -> quire_events::backoff::Backoff { <X as quire_events::conductor::StatefulProcessor>::backoff(a0) }
struct f2582<X>(X); #[quire_events::async_trait] impl<X> quire_events::conductor::StatefulProcessor for f2582<X> where Self: Send + Sync { async fn apply<'a> (&'a self, assumed : u64, event : &quire_events::conductor::Message) -> Result<quire_events::conductor::Commit<'a>, quire_events::conductor::ApplyError>  { panic!() } async fn version (&self) -> Result<u64, quire_events::BoxError>  { panic!() } }
use quire_events::conductor::StatelessProcessor as _;
async fn f2584<'s, X: quire_events::conductor::StatelessProcessor>(a0: &'s X, a1: &quire_events::conductor::Message, a2: &mut quire_events::conductor::TxRw<'_>) -> Result<(), quire_events::BoxError> { <X as quire_events::conductor::StatelessProcessor>::process(a0, a1, a2).await }
struct f2585<X>(X); #[quire_events::async_trait] impl<X> quire_events::conductor::StatelessProcessor for f2585<X> where Self: Send + Sync { async fn process (&self, event : &quire_events::conductor::Message, tx : &mut quire_events::conductor::TxRw<'_>) -> Result<(), quire_events::BoxError>  { panic!() } }
use quire_events::conductor::Conductor as _;
async fn f2587<'s, T: std::any::Any>(a0: &'s quire_events::conductor::Conductor, a1: &T) -> Result<u64, quire_events::conductor::Error> { <quire_events::conductor::Conductor>::append::<T>(a0, a1).await }
async fn f2588<'s, T: std::any::Any>(a0: &'s quire_events::conductor::Conductor, a1: &T) -> Result<u64, quire_events::conductor::Error> { <quire_events::conductor::Conductor>::sync_append::<T>(a0, a1).await }
async fn f2589<'s>(a0: &'s quire_events::conductor::Conductor, a1: quire_events::conductor::Event) -> Result<u64, quire_events::conductor::Error> { <quire_events::conductor::Conductor>::append_encoded(a0, a1).await }
async fn f2590<'s>(a0: &'s quire_events::conductor::Conductor, a1: i64) -> Result<quire_events::conductor::EventIterator<'s>, quire_events::conductor::Error> { <quire_events::conductor::Conductor>::events(a0, a1).await }
async fn f2591<'s>(a0: &'s quire_events::conductor::Conductor, a1: quire_events::conductor::Listen, a2: impl FnOnce () + Send) -> Result<(), quire_events::conductor::Error> { <quire_events::conductor::Conductor>::listen(a0, a1, a2).await }
async fn f2592(a0: quire_events::conductor::Db, a1: quire_events::conductor::Codec, a2: quire_events::conductor::Plugins) -> Result<quire_events::conductor::Conductor, quire_events::conductor::Error> { <quire_events::conductor::Conductor>::new(a0, a1, a2).await }
fn f2593<'s>(a0: &'s quire_events::conductor::Conductor) -> &'s quire_events::conductor::Db { <quire_events::conductor::Conductor>::db(a0) }
async fn f2594<'s>(a0: &'s quire_events::conductor::Conductor) -> Result<u64, quire_events::conductor::Error> { <quire_events::conductor::Conductor>::version(a0).await }
fn f2595<'s>(a0: &'s quire_events::conductor::Conductor) -> u64 { <quire_events::conductor::Conductor>::version_cached(a0) }
async fn f2596<'s>(a0: &'s quire_events::conductor::Conductor) -> Result<bool, quire_events::conductor::Error> { <quire_events::conductor::Conductor>::sync(a0).await }
fn f2597() where quire_events::conductor::Conductor: Send + Sync {}
use quire_events::conductor::Plugins as _;
fn f2599(it: quire_events::conductor::Plugins) { let _: &Vec<std::sync::Arc<dyn quire_events::conductor::StatelessProcessor>> = &it.stateless; }
fn f2600(it: quire_events::conductor::Plugins) { let _: &Vec<std::sync::Arc<dyn quire_events::conductor::StatefulProcessor>> = &it.stateful; }
fn f2601(it: quire_events::conductor::Plugins) { let _: &Vec<std::sync::Arc<dyn quire_events::conductor::Reactor>> = &it.reactors; }
fn f2602(it: quire_events::conductor::Plugins) { let _: &quire_events::lease::LeaseOptions = &it.reactor_lease; }
fn f2603(it: quire_events::conductor::Plugins) { let quire_events::conductor::Plugins { stateless: _, stateful: _, reactors: _, reactor_lease: _ } = it; }
fn f2604() where quire_events::conductor::Plugins: Clone + Default {}
fn f2605() where quire_events::conductor::Plugins: Send + Sync {}
use quire_events::conductor::Event as _;
fn f2607(it: quire_events::conductor::Event) { let _: &u64 = &it.version; }
fn f2608(it: quire_events::conductor::Event) { let _: &String = &it.type_name; }
fn f2609(it: quire_events::conductor::Event) { let _: &String = &it.payload; }
fn f2610(it: quire_events::conductor::Event) { let _: &String = &it.media_type; }
fn f2611(it: quire_events::conductor::Event) { let _: &std::time::SystemTime = &it.time; }
fn f2612(it: quire_events::conductor::Event) { let _: &String = &it.revision_vcs; }
fn f2613(it: quire_events::conductor::Event) { let quire_events::conductor::Event { version: _, type_name: _, payload: _, media_type: _, time: _, revision_vcs: _ } = it; }
fn f2614(a0: impl Into<String>, a1: impl Into<String>) -> quire_events::conductor::Event { <quire_events::conductor::Event>::new(a0, a1) }
fn f2615() where quire_events::conductor::Event: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2616() where quire_events::conductor::Event: Send + Sync {}
use quire_events::conductor::Reader as _;
fn f2618<'s, X: quire_events::conductor::Reader>(a0: &'s X) -> &'s quire_events::log::LogTable { <X as quire_events::conductor::Reader>::log(a0) }
async fn f2619<'s, X: quire_events::conductor::Reader>(a0: &'s mut X, a1: quire_events::db::Statement) -> Result<Vec<quire_events::db::Row>, quire_events::conductor::Error> { <X as quire_events::conductor::Reader>::read(a0, a1).await }
async fn f2620<'s, X: quire_events::conductor::Reader>(a0: &'s mut X) -> Result<u64, quire_events::conductor::Error> { <X as quire_events::conductor::Reader>::read_system_version(a0).await }
async fn f2621<'s, X: quire_events::conductor::Reader>(a0: &'s mut X, a1: u64, a2: bool, a3: usize) -> Result<Vec<quire_events::conductor::Event>, quire_events::conductor::Error> { <X as quire_events::conductor::Reader>::read_events(a0, a1, a2, a3).await }
async fn f2622<'s, X: quire_events::conductor::Reader>(a0: &'s mut X, a1: u64) -> Result<Option<quire_events::conductor::Event>, quire_events::conductor::Error> { <X as quire_events::conductor::Reader>::read_event_at_version(a0, a1).await }
async fn f2623<'s, X: quire_events::conductor::Reader>(a0: &'s mut X, a1: u64) -> Result<Option<quire_events::conductor::Event>, quire_events::conductor::Error> { <X as quire_events::conductor::Reader>::read_event_after_version(a0, a1).await }
async fn f2624<'s, X: quire_events::conductor::Reader>(a0: &'s mut X, a1: i32) -> Result<Option<u64>, quire_events::conductor::Error> { <X as quire_events::conductor::Reader>::read_projection_version(a0, a1).await }
struct f2625<X>(X); #[quire_events::async_trait] impl<X> quire_events::conductor::Reader for f2625<X> where Self: Send { fn log (&self) -> &quire_events::log::LogTable  { panic!() } async fn read (&mut self, query : quire_events::db::Statement) -> Result<Vec<quire_events::db::Row>, quire_events::conductor::Error>  { panic!() } }
use quire_events::conductor::TxReadOnly as _;
fn f2627() where quire_events::conductor::TxReadOnly<'static>: quire_events::conductor::Reader {}
use quire_events::conductor::TxRw as _;
fn f2629() where quire_events::conductor::TxRw<'static>: quire_events::conductor::Reader {}
fn f2630() where quire_events::conductor::TxRw<'static>: quire_events::conductor::Writer {}
use quire_events::conductor::Writer as _;
async fn f2632<'s, X: quire_events::conductor::Writer>(a0: &'s mut X, a1: quire_events::db::Batch) -> Result<Vec<quire_events::db::Done>, quire_events::conductor::Error> { <X as quire_events::conductor::Writer>::run(a0, a1).await }
async fn f2633<'s, X: quire_events::conductor::Writer>(a0: &'s mut X, a1: u64, a2: quire_events::conductor::Event) -> Result<u64, quire_events::conductor::Error> { <X as quire_events::conductor::Writer>::append_event(a0, a1, a2).await }
async fn f2634<'s, X: quire_events::conductor::Writer>(a0: &'s mut X, a1: i32) -> Result<u64, quire_events::conductor::Error> { <X as quire_events::conductor::Writer>::init_projection_version(a0, a1).await }
async fn f2635<'s, X: quire_events::conductor::Writer>(a0: &'s mut X, a1: i32, a2: u64) -> Result<(), quire_events::conductor::Error> { <X as quire_events::conductor::Writer>::set_projection_version(a0, a1, a2).await }
struct f2636<X>(X); #[quire_events::async_trait] impl<X> quire_events::conductor::Writer for f2636<X> where Self: quire_events::conductor::Reader { async fn run (&mut self, batch : quire_events::db::Batch) -> Result<Vec<quire_events::db::Done>, quire_events::conductor::Error>  { panic!() } async fn append_event (&mut self, assumed : u64, event : quire_events::conductor::Event) -> Result<u64, quire_events::conductor::Error>  { panic!() } }
use quire_events::consumer::Handler as _;
async fn f2638<'s, X: quire_events::consumer::Handler>(a0: &'s X, a1: &quire_events::log::Event, a2: &mut Vec<quire_events::db::Statement>) -> Result<(), quire_events::BoxError> { <X as quire_events::consumer::Handler>::handle(a0, a1, a2).await }
struct f2639<X>(X); #[quire_events::async_trait] impl<X> quire_events::consumer::Handler for f2639<X> where Self: Send + Sync { async fn handle (&self, event : &quire_events::log::Event, effects : &mut Vec<quire_events::db::Statement>) -> Result<(), quire_events::BoxError>  { panic!() } }
use quire_events::consumer::Error as _;
fn f2641(a0: u64, a1: quire_events::BoxError) { let _: quire_events::consumer::Error = quire_events::consumer::Error::Stopped { 0: a0, 1: a1 }; }
fn f2642(a0: quire_events::log::Error) { let _: quire_events::consumer::Error = quire_events::consumer::Error::Log { 0: a0 }; }
fn f2643() where quire_events::consumer::Error: From<quire_events::db::DbError> {}
fn f2644() where quire_events::consumer::Error: std::fmt::Debug + std::error::Error {}
fn f2645() where quire_events::consumer::Error: Send + Sync {}
use quire_events::consumer::Consumer as _;
fn f2647(a0: impl quire_events::feed::Feed, a1: std::sync::Arc<dyn quire_events::db::Database>, a2: &str) -> quire_events::consumer::Consumer { <quire_events::consumer::Consumer>::new(a0, a1, a2) }
fn f2648(a0: quire_events::consumer::Consumer, a1: quire_events::log::Filter) -> quire_events::consumer::Consumer { <quire_events::consumer::Consumer>::filter(a0, a1) }
fn f2649(a0: quire_events::consumer::Consumer, a1: u32) -> quire_events::consumer::Consumer { <quire_events::consumer::Consumer>::park_after(a0, a1) }
fn f2650(a0: quire_events::consumer::Consumer, a1: quire_events::lease::LeaseOptions) -> quire_events::consumer::Consumer { <quire_events::consumer::Consumer>::lease(a0, a1) }
fn f2651(a0: quire_events::consumer::Consumer, a1: usize) -> quire_events::consumer::Consumer { <quire_events::consumer::Consumer>::events_per_commit(a0, a1) }
fn f2652(a0: quire_events::consumer::Consumer, a1: quire_events::backoff::Backoff) -> quire_events::consumer::Consumer { <quire_events::consumer::Consumer>::backoff(a0, a1) }
async fn f2653<'s>(a0: &'s quire_events::consumer::Consumer) -> Result<quire_events::feed::Position, quire_events::consumer::Error> { <quire_events::consumer::Consumer>::position(a0).await }
async fn f2654<'s>(a0: &'s quire_events::consumer::Consumer, a1: quire_events::feed::Position) -> Result<(), quire_events::consumer::Error> { <quire_events::consumer::Consumer>::seek(a0, a1).await }
async fn f2655<'s>(a0: &'s quire_events::consumer::Consumer, a1: &dyn quire_events::consumer::Handler, a2: &tokio_util::sync::CancellationToken) -> Result<bool, quire_events::consumer::Error> { <quire_events::consumer::Consumer>::catch_up(a0, a1, a2).await }
async fn f2656<'s>(a0: &'s quire_events::consumer::Consumer, a1: &dyn quire_events::consumer::Handler, a2: &tokio_util::sync::CancellationToken) -> Result<(), quire_events::consumer::Error> { <quire_events::consumer::Consumer>::run(a0, a1, a2).await }
fn f2657() where quire_events::consumer::Consumer: Send + Sync {}
use quire_events::consumer::CancellationToken as _;
use quire_events::db::Begun as _;
fn f2660(a0: quire_events::db::Tx) { let _: quire_events::db::Begun = quire_events::db::Begun::Open { 0: a0 }; }
fn f2661(a0: Vec<u8>) { let _: quire_events::db::Begun = quire_events::db::Begun::Before { 0: a0 }; }
fn f2662(it: quire_events::db::Begun) { use quire_events::db::Begun as E; match it { E::Open { .. } | E::Before { .. } => {} } }
use quire_events::db::Database as _;
fn f2665<'s, X: quire_events::db::Database>(a0: &'s X) -> quire_events::db::Dialect { <X as quire_events::db::Database>::dialect(a0) }
async fn f2666<'s, X: quire_events::db::Database>(a0: &'s X, a1: quire_base::ReadLevel, a2: quire_events::db::Statement) -> Result<Vec<quire_events::db::Row>, quire_events::db::DbError> { <X as quire_events::db::Database>::read(a0, a1, a2).await }
async fn f2667<'s, X: quire_events::db::Database>(a0: &'s X, a1: &quire_events::db::WriteId, a2: quire_events::db::Batch) -> Result<Vec<quire_events::db::Done>, quire_events::db::DbError> { <X as quire_events::db::Database>::write(a0, a1, a2).await }
async fn f2668<'s, X: quire_events::db::Database>(a0: &'s X, a1: quire_events::db::Access) -> Result<quire_events::db::Tx, quire_events::db::DbError> { <X as quire_events::db::Database>::begin(a0, a1).await }
async fn f2669<'s, X: quire_events::db::Database>(a0: &'s X, a1: &quire_events::db::WriteId) -> Result<quire_events::db::Begun, quire_events::db::DbError> { <X as quire_events::db::Database>::begin_once(a0, a1).await }
fn f2670<'s, X: quire_events::db::Database>(a0: &'s X, a1: &str) -> quire_events::db::Watch { <X as quire_events::db::Database>::watch(a0, a1) }
fn f2671<'s, X: quire_events::db::Database>(a0: &'s X) -> quire_events::db::Status { <X as quire_events::db::Database>::status(a0) }
struct f2672<X>(X); #[quire_events::async_trait] impl<X> quire_events::db::Database for f2672<X> where Self: Send + Sync + 'static { fn dialect (&self) -> quire_events::db::Dialect  { panic!() } async fn read (&self, level : quire_base::ReadLevel, query : quire_events::db::Statement) -> Result<Vec<quire_events::db::Row>, quire_events::db::DbError>  { panic!() } async fn write (&self, id : &quire_events::db::WriteId, batch : quire_events::db::Batch) -> Result<Vec<quire_events::db::Done>, quire_events::db::DbError>  { panic!() } async fn begin (&self, access : quire_events::db::Access) -> Result<quire_events::db::Tx, quire_events::db::DbError>  { panic!() } async fn begin_once (&self, id : &quire_events::db::WriteId) -> Result<quire_events::db::Begun, quire_events::db::DbError>  { panic!() } fn watch (&self, topic : &str) -> quire_events::db::Watch  { panic!() } }
use quire_events::db::Status as _;
fn f2674() { let _: quire_events::db::Status = quire_events::db::Status::Ready {  }; }
fn f2675(a0: usize) { let _: quire_events::db::Status = quire_events::db::Status::Waiting { 0: a0 }; }
fn f2676(a0: String) { let _: quire_events::db::Status = quire_events::db::Status::Closed { 0: a0 }; }
fn f2677(it: quire_events::db::Status) { use quire_events::db::Status as E; match it { E::Ready { .. } | E::Waiting { .. } | E::Closed { .. } => {} } }
fn f2678() where quire_events::db::Status: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2679() where quire_events::db::Status: Send + Sync {}
use quire_events::db::WriteId as _;
fn f2681() -> quire_events::db::WriteId { <quire_events::db::WriteId>::random() }
fn f2682(a0: [u8 ; 16], a1: std::time::Duration) -> quire_events::db::WriteId { <quire_events::db::WriteId>::given(a0, a1) }
fn f2683<'s>(a0: &'s quire_events::db::WriteId) -> [u8 ; 16] { <quire_events::db::WriteId>::bytes(a0) }
fn f2684<'s>(a0: &'s quire_events::db::WriteId) -> std::time::Duration { <quire_events::db::WriteId>::age(a0) }
fn f2685() where quire_events::db::WriteId: Clone + Copy + std::fmt::Debug {}
fn f2686() where quire_events::db::WriteId: Send + Sync {}
use quire_events::db::Dialect as _;
fn f2688() { let _: quire_events::db::Dialect = quire_events::db::Dialect::Sqlite {  }; }
fn f2689() { let _: quire_events::db::Dialect = quire_events::db::Dialect::Postgres {  }; }
fn f2690() { let _: quire_events::db::Dialect = quire_events::db::Dialect::MariaDb {  }; }
fn f2691(it: quire_events::db::Dialect) { use quire_events::db::Dialect as E; match it { E::Sqlite { .. } | E::Postgres { .. } | E::MariaDb { .. } => {} } }
fn f2692(a0: quire_events::db::Dialect, a1: &str, a2: &str) -> String { <quire_events::db::Dialect>::unless_present(a0, a1, a2) }
fn f2693(a0: quire_events::db::Dialect) -> &'static str { <quire_events::db::Dialect>::share_lock(a0) }
fn f2694() where quire_events::db::Dialect: quire_events::persistence::sql::LockDriver {}
fn f2695() where quire_events::db::Dialect: quire_events::persistence::sql::AggregateDriver {}
fn f2696() where quire_events::db::Dialect: quire_events::persistence::sql::EventDriver {}
fn f2697() where quire_events::db::Dialect: quire_events::persistence::sql::OffsetDriver {}
fn f2698() where quire_events::db::Dialect: quire_events::persistence::sql::ProcessDriver {}
fn f2699() where quire_events::db::Dialect: quire_events::persistence::sql::QueueDriver {}
fn f2700() where quire_events::db::Dialect: quire_events::persistence::sql::Driver {}
fn f2701() where quire_events::db::Dialect: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2702() where quire_events::db::Dialect: Send + Sync {}
use quire_events::db::Cluster as _;
fn f2704(a0: quire_client::Database) -> quire_events::db::Cluster { <quire_events::db::Cluster>::new(a0) }
fn f2705(a0: quire_events::db::Cluster, a1: &quire_schema::Cluster) -> quire_events::db::Cluster { <quire_events::db::Cluster>::behind(a0, a1) }
fn f2706() where quire_events::db::Cluster: quire_events::db::Database {}
fn f2707() where quire_events::db::Cluster: Send + Sync {}
use quire_events::db::mysql as _;
fn f2709(a0: mysql_async::Opts, a1: quire_events::db::PoolOptions) -> std::sync::Arc<dyn quire_events::db::Database> { quire_events::db::mysql(a0, a1) }
use quire_events::db::postgres as _;
use quire_events::db::sqlite as _;
fn f2713(a0: impl Into<std::path::PathBuf>, a1: quire_events::db::PoolOptions) -> std::sync::Arc<dyn quire_events::db::Database> { quire_events::db::sqlite(a0, a1) }
use quire_events::db::DbError as _;
fn f2715(a0: usize) { let _: quire_events::db::DbError = quire_events::db::DbError::Unmet { statement: a0 }; }
fn f2716(a0: usize) { let _: quire_events::db::DbError = quire_events::db::DbError::Duplicate { statement: a0 }; }
fn f2717(a0: String) { let _: quire_events::db::DbError = quire_events::db::DbError::OutcomeUnknown { 0: a0 }; }
fn f2718(a0: String) { let _: quire_events::db::DbError = quire_events::db::DbError::Busy { 0: a0 }; }
fn f2719(a0: String) { let _: quire_events::db::DbError = quire_events::db::DbError::Lost { 0: a0 }; }
fn f2720(a0: String) { let _: quire_events::db::DbError = quire_events::db::DbError::Refused { 0: a0 }; }
fn f2721(it: quire_events::db::DbError) { use quire_events::db::DbError as E; match it { E::Unmet { .. } | E::Duplicate { .. } | E::OutcomeUnknown { .. } | E::Busy { .. } | E::Lost { .. } | E::Refused { .. } => {} } }
fn f2722() where quire_events::db::DbError: From<quire_client::DriverError> {}
fn f2723() where quire_events::db::DbError: From<mysql_async::Error> {}
fn f2724() where quire_events::db::DbError: From<tokio_postgres::Error> {}
fn f2725() where quire_events::db::DbError: From<rusqlite::Error> {}
fn f2726<'s>(a0: &'s quire_events::db::DbError) -> quire_base::Fate { <quire_events::db::DbError>::fate(a0) }
fn f2727<'s>(a0: &'s quire_events::db::DbError) -> Option<usize> { <quire_events::db::DbError>::statement(a0) }
fn f2728() where quire_events::db::DbError: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2729() where quire_events::db::DbError: Send + Sync {}
use quire_events::db::PoolOptions as _;
fn f2731(it: quire_events::db::PoolOptions) { let _: &usize = &it.idle_max; }
fn f2732(it: quire_events::db::PoolOptions) { let _: &usize = &it.open_max; }
fn f2733(it: quire_events::db::PoolOptions) { let _: &std::time::Duration = &it.lifetime_max; }
fn f2734(it: quire_events::db::PoolOptions) { let _: &std::time::Duration = &it.timeout; }
fn f2735(it: quire_events::db::PoolOptions) { let _: &std::time::Duration = &it.poll_every; }
fn f2736(it: quire_events::db::PoolOptions) { let quire_events::db::PoolOptions { idle_max: _, open_max: _, lifetime_max: _, timeout: _, poll_every: _ } = it; }
fn f2737() where quire_events::db::PoolOptions: Default {}
fn f2738(a0: quire_events::db::PoolOptions) -> quire_events::db::PoolOptions { <quire_events::db::PoolOptions>::or_default(a0) }
fn f2739() where quire_events::db::PoolOptions: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2740() where quire_events::db::PoolOptions: Send + Sync {}
use quire_events::db::Fate as _;
use quire_events::db::ReadLevel as _;
use quire_events::db::Retries as _;
fn f2744(a0: std::time::Duration) -> quire_events::db::Retries { <quire_events::db::Retries>::new(a0) }
async fn f2745<'s>(a0: &'s mut quire_events::db::Retries, a1: quire_events::db::DbError) -> Result<(), quire_events::db::DbError> { <quire_events::db::Retries>::after(a0, a1).await }
async fn f2746<T, F>(a0: quire_events::db::Retries, a1: impl FnMut () -> F) -> Result<T, quire_events::db::DbError> where F : Future<Output = Result<T, quire_events::db::DbError>> { <quire_events::db::Retries>::run::<T, F>(a0, a1).await }
fn f2747() where quire_events::db::Retries: std::fmt::Debug {}
fn f2748() where quire_events::db::Retries: Send + Sync {}
use quire_events::db::Batch as _;
fn f2750(it: quire_events::db::Batch) { let _: &Vec<quire_events::db::Statement> = &it.statements; }
fn f2751(it: quire_events::db::Batch) { let _: &Vec<String> = &it.topics; }
fn f2752(it: quire_events::db::Batch) { let quire_events::db::Batch { statements: _, topics: _ } = it; }
fn f2753<'s>(a0: &'s quire_events::db::Batch) -> Result<(), quire_events::db::DbError> { <quire_events::db::Batch>::check(a0) }
fn f2754() where quire_events::db::Batch: From<Vec<quire_events::db::Statement>> {}
fn f2755() where quire_events::db::Batch: From<quire_events::db::Statement> {}
fn f2756() where quire_events::db::Batch: Clone + std::fmt::Debug + Default + PartialEq {}
fn f2757() where quire_events::db::Batch: Send + Sync {}
use quire_events::db::Done as _;
fn f2759(it: quire_events::db::Done) { let _: &u64 = &it.rows; }
fn f2760(it: quire_events::db::Done) { let _: &Option<i64> = &it.value; }
fn f2761(it: quire_events::db::Done) { let quire_events::db::Done { rows: _, value: _ } = it; }
fn f2762() where quire_events::db::Done: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2763() where quire_events::db::Done: Send + Sync {}
use quire_events::db::Statement as _;
fn f2765(it: quire_events::db::Statement) { let _: &std::borrow::Cow<'static, str> = &it.sql; }
fn f2766(it: quire_events::db::Statement) { let _: &Vec<quire_events::db::Value> = &it.params; }
fn f2767(it: quire_events::db::Statement) { let _: &Option<u64> = &it.expect; }
fn f2768(it: quire_events::db::Statement) { let _: &usize = &it.bytes_max; }
fn f2769(it: quire_events::db::Statement) { let quire_events::db::Statement { sql: _, params: _, expect: _, bytes_max: _ } = it; }
fn f2770(a0: impl Into<std::borrow::Cow<'static, str>>) -> quire_events::db::Statement { <quire_events::db::Statement>::new(a0) }
fn f2771(a0: quire_events::db::Statement, a1: impl Into<quire_events::db::Value>) -> quire_events::db::Statement { <quire_events::db::Statement>::bind(a0, a1) }
fn f2772(a0: quire_events::db::Statement, a1: u64) -> quire_events::db::Statement { <quire_events::db::Statement>::expect(a0, a1) }
fn f2773<'s>(a0: &'s mut quire_events::db::Statement, a1: impl Into<quire_events::db::Value>) -> String { <quire_events::db::Statement>::name_parameter(a0, a1) }
fn f2774<'s>(a0: &'s quire_events::db::Statement) -> Result<(), quire_events::db::DbError> { <quire_events::db::Statement>::check_reads(a0) }
fn f2775() where quire_events::db::Statement: Clone + std::fmt::Debug + PartialEq {}
fn f2776() where quire_events::db::Statement: Send + Sync {}
use quire_events::db::transaction as _;
async fn f2778<T, E: From<quire_events::db::DbError>, F>(a0: &dyn quire_events::db::Database, a1: impl FnMut (quire_events::db::Tx) -> F) -> Result<T, E> where F : Future<Output = (Result<T, E>, quire_events::db::Tx)> { quire_events::db::transaction::<T, E, F>(a0, a1).await }
use quire_events::db::Access as _;
fn f2780() { let _: quire_events::db::Access = quire_events::db::Access::Read {  }; }
fn f2781() { let _: quire_events::db::Access = quire_events::db::Access::Write {  }; }
fn f2782(it: quire_events::db::Access) { use quire_events::db::Access as E; match it { E::Read { .. } | E::Write { .. } => {} } }
fn f2783() where quire_events::db::Access: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2784() where quire_events::db::Access: Send + Sync {}
use quire_events::db::EngineTx as _;
async fn f2786<'s, X: quire_events::db::EngineTx>(a0: &'s mut X, a1: quire_events::db::Batch) -> Result<Vec<quire_events::db::Done>, quire_events::db::DbError> { <X as quire_events::db::EngineTx>::run(a0, a1).await }
async fn f2787<'s, X: quire_events::db::EngineTx>(a0: &'s mut X, a1: quire_events::db::Statement) -> Result<Vec<quire_events::db::Row>, quire_events::db::DbError> { <X as quire_events::db::EngineTx>::read(a0, a1).await }
async fn f2788<X: quire_events::db::EngineTx>(a0: Box<X>, a1: Vec<u8>) -> Result<(), quire_events::db::DbError> { <X as quire_events::db::EngineTx>::commit(a0, a1).await }
async fn f2789<X: quire_events::db::EngineTx>(a0: Box<X>) { <X as quire_events::db::EngineTx>::rollback(a0).await }
struct f2790<X>(X); #[quire_events::async_trait] impl<X> quire_events::db::EngineTx for f2790<X> where Self: Send { async fn run (&mut self, batch : quire_events::db::Batch) -> Result<Vec<quire_events::db::Done>, quire_events::db::DbError>  { panic!() } async fn read (&mut self, query : quire_events::db::Statement) -> Result<Vec<quire_events::db::Row>, quire_events::db::DbError>  { panic!() } async fn commit (self : Box<Self>, outcome : Vec<u8>) -> Result<(), quire_events::db::DbError>  { panic!() } async fn rollback (self : Box<Self>)  { panic!() } }
use quire_events::db::Tx as _;
fn f2792(a0: Box<dyn quire_events::db::EngineTx>, a1: quire_events::db::Access) -> quire_events::db::Tx { <quire_events::db::Tx>::new(a0, a1) }
async fn f2793<'s>(a0: &'s mut quire_events::db::Tx, a1: impl Into<quire_events::db::Batch>) -> Result<Vec<quire_events::db::Done>, quire_events::db::DbError> { <quire_events::db::Tx>::run(a0, a1).await }
async fn f2794<'s>(a0: &'s mut quire_events::db::Tx, a1: quire_events::db::Statement) -> Result<Vec<quire_events::db::Row>, quire_events::db::DbError> { <quire_events::db::Tx>::read(a0, a1).await }
async fn f2795(a0: quire_events::db::Tx, a1: Vec<u8>) -> Result<(), quire_events::db::DbError> { <quire_events::db::Tx>::commit(a0, a1).await }
async fn f2796(a0: quire_events::db::Tx) { <quire_events::db::Tx>::rollback(a0).await }
fn f2797<'s>(a0: &'s quire_events::db::Tx) -> Option<&'s quire_events::db::DbError> { <quire_events::db::Tx>::failure(a0) }
use quire_events::db::connect as _;
fn f2800(a0: &str, a1: quire_events::db::PoolOptions) -> Result<std::sync::Arc<dyn quire_events::db::Database>, quire_events::db::DbError> { quire_events::db::connect(a0, a1) }
use quire_events::db::FromValue as _;
fn f2802<X: quire_events::db::FromValue>(a0: quire_events::db::Value) -> Option<X> { <X as quire_events::db::FromValue>::from_value(a0) }
struct f2803<X>(X); impl<X> quire_events::db::FromValue for f2803<X> where Self: Sized { fn from_value (value : quire_events::db::Value) -> Option<Self>  { panic!() } }
use quire_events::db::Row as _;
fn f2805(it: quire_events::db::Row) { let _: &Vec<quire_events::db::Value> = &it.0; }
fn f2806(it: quire_events::db::Row) { let quire_events::db::Row { 0: _ } = it; }
fn f2807<'s, T: quire_events::db::FromValue>(a0: &'s mut quire_events::db::Row, a1: usize) -> Result<T, quire_events::db::DbError> { <quire_events::db::Row>::take::<T>(a0, a1) }
fn f2808<'s>(a0: &'s quire_events::db::Row) -> Option<i64> { <quire_events::db::Row>::first_integer(a0) }
fn f2809<'s>(a0: &'s quire_events::db::Row) -> usize { <quire_events::db::Row>::bytes(a0) }
fn f2810() where quire_events::db::Row: Clone + std::fmt::Debug + PartialEq {}
fn f2811() where quire_events::db::Row: Send + Sync {}
use quire_events::db::Value as _;
fn f2813() { let _: quire_events::db::Value = quire_events::db::Value::Null {  }; }
fn f2814(a0: i64) { let _: quire_events::db::Value = quire_events::db::Value::Integer { 0: a0 }; }
fn f2815(a0: f64) { let _: quire_events::db::Value = quire_events::db::Value::Real { 0: a0 }; }
fn f2816(a0: String) { let _: quire_events::db::Value = quire_events::db::Value::Text { 0: a0 }; }
fn f2817(a0: bytes::Bytes) { let _: quire_events::db::Value = quire_events::db::Value::Blob { 0: a0 }; }
fn f2818(it: quire_events::db::Value) { use quire_events::db::Value as E; match it { E::Null { .. } | E::Integer { .. } | E::Real { .. } | E::Text { .. } | E::Blob { .. } => {} } }
fn f2819() where quire_events::db::Value: tokio_postgres::types::ToSql {}
fn f2820() where quire_events::db::Value: tokio_postgres::types::FromSql<'static> {}
fn f2822<'s>(a0: &'s quire_events::db::Value) -> usize { <quire_events::db::Value>::bytes(a0) }
fn f2823() where quire_events::db::Value: Clone + std::fmt::Debug + Default + PartialEq {}
fn f2824() where quire_events::db::Value: Send + Sync {}
use quire_events::db::Signals as _;
fn f2826<'s>(a0: &'s quire_events::db::Signals, a1: &str, a2: Option<std::time::Duration>) -> quire_events::db::Watch { <quire_events::db::Signals>::watch(a0, a1, a2) }
fn f2827<'s>(a0: &'s quire_events::db::Signals, a1: &str) { <quire_events::db::Signals>::notify(a0, a1) }
fn f2828<'s>(a0: &'s quire_events::db::Signals) { <quire_events::db::Signals>::notify_all(a0) }
fn f2829() where quire_events::db::Signals: std::fmt::Debug + Default {}
fn f2830() where quire_events::db::Signals: Send + Sync {}
use quire_events::db::Watch as _;
fn f2832<'s>(a0: &'s quire_events::db::Watch) -> u64 { <quire_events::db::Watch>::version(a0) }
async fn f2833<'s>(a0: &'s quire_events::db::Watch, a1: u64) { <quire_events::db::Watch>::changed(a0, a1).await }
fn f2834() where quire_events::db::Watch: Clone + std::fmt::Debug {}
fn f2835() where quire_events::db::Watch: Send + Sync {}
use quire_events::erasure::Error as _;
fn f2837(a0: String) { let _: quire_events::erasure::Error = quire_events::erasure::Error::Erased { 0: a0 }; }
fn f2838(a0: String) { let _: quire_events::erasure::Error = quire_events::erasure::Error::NoKey { 0: a0 }; }
fn f2839() { let _: quire_events::erasure::Error = quire_events::erasure::Error::Damaged {  }; }
fn f2840(a0: quire_events::db::DbError) { let _: quire_events::erasure::Error = quire_events::erasure::Error::Db { 0: a0 }; }
fn f2841(it: quire_events::erasure::Error) { use quire_events::erasure::Error as E; match it { E::Erased { .. } | E::NoKey { .. } | E::Damaged { .. } | E::Db { .. } => {} } }
fn f2842() where quire_events::erasure::Error: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2843() where quire_events::erasure::Error: Send + Sync {}
use quire_events::erasure::has_table as _;
async fn f2845(a0: &dyn quire_events::db::Database) -> Result<bool, quire_events::erasure::Error> { quire_events::erasure::has_table(a0).await }
use quire_events::erasure::list as _;
async fn f2847(a0: &dyn quire_events::db::Database, a1: &str) -> Result<Vec<String>, quire_events::erasure::Error> { quire_events::erasure::list(a0, a1).await }
use quire_events::erasure::erase_all as _;
async fn f2849(a0: &dyn quire_events::db::Database, a1: &[String]) -> Result<(), quire_events::erasure::Error> { quire_events::erasure::erase_all(a0, a1).await }
use quire_events::erasure::check_subject as _;
fn f2851(a0: &str) -> Result<(), quire_events::db::DbError> { quire_events::erasure::check_subject(a0) }
use quire_events::erasure::Keys as _;
async fn f2853(a0: std::sync::Arc<dyn quire_events::db::Database>) -> Result<quire_events::erasure::Keys, quire_events::erasure::Error> { <quire_events::erasure::Keys>::open(a0).await }
async fn f2854<'s>(a0: &'s quire_events::erasure::Keys, a1: &str, a2: &[u8]) -> Result<Vec<u8>, quire_events::erasure::Error> { <quire_events::erasure::Keys>::seal(a0, a1, a2).await }
async fn f2855<'s>(a0: &'s quire_events::erasure::Keys, a1: &[u8]) -> Result<Option<Vec<u8>>, quire_events::erasure::Error> { <quire_events::erasure::Keys>::unseal(a0, a1).await }
async fn f2856<'s>(a0: &'s quire_events::erasure::Keys, a1: &str) -> Result<(), quire_events::erasure::Error> { <quire_events::erasure::Keys>::erase(a0, a1).await }
fn f2857() where quire_events::erasure::Keys: Clone {}
fn f2858() where quire_events::erasure::Keys: Send + Sync {}
use quire_events::feed::Feed as _;
async fn f2860<'s, X: quire_events::feed::Feed>(a0: &'s X, a1: quire_events::feed::Position, a2: &[quire_events::log::Filter], a3: usize) -> Result<quire_events::feed::Page, quire_events::log::Error> { <X as quire_events::feed::Feed>::read(a0, a1, a2, a3).await }
fn f2861<'s, X: quire_events::feed::Feed>(a0: &'s X) -> quire_events::db::Watch { <X as quire_events::feed::Feed>::watch(a0) }
fn f2862<'s, X: quire_events::feed::Feed>(a0: &'s X) -> String { <X as quire_events::feed::Feed>::name(a0) }
struct f2863<X>(X); #[quire_events::async_trait] impl<X> quire_events::feed::Feed for f2863<X> where Self: Send + Sync + 'static { async fn read (&self, after : quire_events::feed::Position, any_of : &[quire_events::log::Filter], limit : usize) -> Result<quire_events::feed::Page, quire_events::log::Error>  { panic!() } fn watch (&self) -> quire_events::db::Watch  { panic!() } }
use quire_events::feed::Page as _;
fn f2865(it: quire_events::feed::Page) { let _: &Vec<quire_events::log::Event> = &it.events; }
fn f2866(it: quire_events::feed::Page) { let _: &quire_events::feed::Position = &it.next; }
fn f2867(it: quire_events::feed::Page) { let _: &u64 = &it.head; }
fn f2868(it: quire_events::feed::Page) { let quire_events::feed::Page { events: _, next: _, head: _ } = it; }
fn f2869() where quire_events::feed::Page: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2870() where quire_events::feed::Page: Send + Sync {}
use quire_events::feed::Position as _;
fn f2872() { let _: quire_events::feed::Position = <quire_events::feed::Position>::START; }
fn f2873(a0: u64) -> quire_events::feed::Position { <quire_events::feed::Position>::unmarked(a0) }
fn f2874(a0: &quire_events::log::Event) -> quire_events::feed::Position { <quire_events::feed::Position>::of(a0) }
fn f2875(a0: quire_events::feed::Position) -> u64 { <quire_events::feed::Position>::number(a0) }
fn f2876(a0: quire_events::feed::Position, a1: &quire_events::log::Event) -> bool { <quire_events::feed::Position>::is_of(a0, a1) }
fn f2877() where quire_events::feed::Position: std::fmt::Display {}
fn f2878() where quire_events::feed::Position: std::str::FromStr {}
fn f2879() where quire_events::feed::Position: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f2880() where quire_events::feed::Position: Send + Sync {}
use quire_events::feed::Kind as _;
fn f2882() { let _: quire_events::feed::Kind = quire_events::feed::Kind::Log {  }; }
fn f2883() { let _: quire_events::feed::Kind = quire_events::feed::Kind::Conductor {  }; }
fn f2884() { let _: quire_events::feed::Kind = quire_events::feed::Kind::DataStore {  }; }
fn f2885() { let _: quire_events::feed::Kind = quire_events::feed::Kind::Stream {  }; }
fn f2886() where quire_events::feed::Kind: std::fmt::Display {}
fn f2887() where quire_events::feed::Kind: std::str::FromStr {}
fn f2888() where quire_events::feed::Kind: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f2889() where quire_events::feed::Kind: Send + Sync {}
use quire_events::feed::LogInfo as _;
fn f2891(it: quire_events::feed::LogInfo) { let _: &quire_events::feed::Kind = &it.kind; }
fn f2892(it: quire_events::feed::LogInfo) { let _: &String = &it.name; }
fn f2893(it: quire_events::feed::LogInfo) { let _: &u64 = &it.head; }
fn f2894(it: quire_events::feed::LogInfo) { let quire_events::feed::LogInfo { kind: _, name: _, head: _ } = it; }
fn f2895() where quire_events::feed::LogInfo: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2896() where quire_events::feed::LogInfo: Send + Sync {}
use quire_events::feed::SqlFeed as _;
async fn f2898(a0: std::sync::Arc<dyn quire_events::db::Database>, a1: quire_events::feed::Kind, a2: &str) -> Result<quire_events::feed::SqlFeed, quire_events::log::Error> { <quire_events::feed::SqlFeed>::open(a0, a1, a2).await }
async fn f2899<'s>(a0: &'s quire_events::feed::SqlFeed) -> Result<quire_events::feed::Position, quire_events::log::Error> { <quire_events::feed::SqlFeed>::head(a0).await }
async fn f2900<'s>(a0: &'s quire_events::feed::SqlFeed, a1: u64) -> Result<quire_events::feed::Position, quire_events::log::Error> { <quire_events::feed::SqlFeed>::position(a0, a1).await }
async fn f2901<'s>(a0: &'s quire_events::feed::SqlFeed, a1: quire_events::feed::Position) -> Result<quire_events::db::Statement, quire_events::log::Error> { <quire_events::feed::SqlFeed>::check(a0, a1).await }
fn f2902() where quire_events::feed::SqlFeed: quire_events::feed::Feed {}
fn f2903() where quire_events::feed::SqlFeed: Clone {}
fn f2904() where quire_events::feed::SqlFeed: Send + Sync {}
use quire_events::feed::list as _;
async fn f2906(a0: &dyn quire_events::db::Database) -> Result<Vec<quire_events::feed::LogInfo>, quire_events::log::Error> { quire_events::feed::list(a0).await }
use quire_events::feed::Subscription as _;
async fn f2908<'s>(a0: &'s mut quire_events::feed::Subscription) -> Result<quire_events::log::Event, quire_events::log::Error> { <quire_events::feed::Subscription>::next(a0).await }
fn f2909<'s>(a0: &'s quire_events::feed::Subscription) -> quire_events::feed::Position { <quire_events::feed::Subscription>::position(a0) }
fn f2910() where quire_events::feed::Subscription: Send + Sync {}
use quire_events::feed::follow as _;
fn f2912(a0: impl quire_events::feed::Feed, a1: quire_events::feed::Position, a2: Vec<quire_events::log::Filter>) -> quire_events::feed::Subscription { quire_events::feed::follow(a0, a1, a2) }
use quire_events::lease::LeaseOptions as _;
fn f2914(it: quire_events::lease::LeaseOptions) { let _: &std::time::Duration = &it.ttl; }
fn f2915(it: quire_events::lease::LeaseOptions) { let _: &std::sync::Arc<dyn quire_events::clock::Clock> = &it.clock; }
fn f2916(it: quire_events::lease::LeaseOptions) { let quire_events::lease::LeaseOptions { ttl: _, clock: _ } = it; }
fn f2917() { let _: std::time::Duration = <quire_events::lease::LeaseOptions>::DEFAULT_TTL; }
fn f2918() where quire_events::lease::LeaseOptions: Default {}
fn f2919() where quire_events::lease::LeaseOptions: Clone {}
fn f2920() where quire_events::lease::LeaseOptions: Send + Sync {}
use quire_events::lease::Fence as _;
fn f2922<'s>(a0: &'s quire_events::lease::Fence) -> &'s str { <quire_events::lease::Fence>::lease(a0) }
fn f2923<'s>(a0: &'s quire_events::lease::Fence) -> u64 { <quire_events::lease::Fence>::number(a0) }
fn f2924<'s>(a0: &'s quire_events::lease::Fence, a1: quire_events::db::Dialect) -> quire_events::db::Statement { <quire_events::lease::Fence>::check(a0, a1) }
fn f2925() where quire_events::lease::Fence: std::fmt::Display {}
fn f2926() where quire_events::lease::Fence: std::str::FromStr {}
fn f2927() where quire_events::lease::Fence: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2928() where quire_events::lease::Fence: Send + Sync {}
use quire_events::lease::Loss as _;
fn f2930() { let _: quire_events::lease::Loss = quire_events::lease::Loss::Expired {  }; }
fn f2931(a0: quire_events::db::DbError) { let _: quire_events::lease::Loss = quire_events::lease::Loss::RenewalFailed { 0: a0 }; }
fn f2932(it: quire_events::lease::Loss) { use quire_events::lease::Loss as E; match it { E::Expired { .. } | E::RenewalFailed { .. } => {} } }
fn f2933() where quire_events::lease::Loss: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2934() where quire_events::lease::Loss: Send + Sync {}
use quire_events::lease::Lease as _;
async fn f2936(a0: std::sync::Arc<dyn quire_events::db::Database>, a1: &str, a2: &quire_events::lease::LeaseOptions) -> Result<Option<quire_events::lease::Lease>, quire_events::db::DbError> { <quire_events::lease::Lease>::acquire(a0, a1, a2).await }
fn f2937<'s>(a0: &'s quire_events::lease::Lease) -> &'s quire_events::lease::Fence { <quire_events::lease::Lease>::fence(a0) }
fn f2938<'s>(a0: &'s quire_events::lease::Lease) -> Option<quire_events::lease::Loss> { <quire_events::lease::Lease>::loss(a0) }
async fn f2939<'s>(a0: &'s quire_events::lease::Lease) -> quire_events::lease::Loss { <quire_events::lease::Lease>::lost(a0).await }
fn f2940<'s>(a0: &'s quire_events::lease::Lease) -> quire_events::lease::Loss { <quire_events::lease::Lease>::note_fenced(a0) }
async fn f2941(a0: quire_events::lease::Lease) -> Result<(), quire_events::db::DbError> { <quire_events::lease::Lease>::release(a0).await }
fn f2942() where quire_events::lease::Lease: Drop {}
fn f2943() where quire_events::lease::Lease: Send + Sync {}
use quire_events::lease::LeaseInfo as _;
fn f2945(it: quire_events::lease::LeaseInfo) { let _: &String = &it.name; }
fn f2946(it: quire_events::lease::LeaseInfo) { let _: &u64 = &it.fence; }
fn f2947(it: quire_events::lease::LeaseInfo) { let _: &std::time::Duration = &it.expires_in; }
fn f2948(it: quire_events::lease::LeaseInfo) { let quire_events::lease::LeaseInfo { name: _, fence: _, expires_in: _ } = it; }
fn f2949() where quire_events::lease::LeaseInfo: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f2950() where quire_events::lease::LeaseInfo: Send + Sync {}
use quire_events::lease::list as _;
async fn f2952(a0: &dyn quire_events::db::Database) -> Result<Vec<quire_events::lease::LeaseInfo>, quire_events::db::DbError> { quire_events::lease::list(a0).await }
use quire_events::lease::revoke as _;
async fn f2954(a0: &dyn quire_events::db::Database, a1: &str) -> Result<bool, quire_events::db::DbError> { quire_events::lease::revoke(a0, a1).await }
use quire_events::limits::NAME_BYTES_MAX as _;
fn f2956() { let _: &usize = &quire_events::limits::NAME_BYTES_MAX; }
use quire_events::limits::KEY_BYTES_MAX as _;
fn f2958() { let _: &usize = &quire_events::limits::KEY_BYTES_MAX; }
use quire_events::limits::PAYLOAD_BYTES_MAX as _;
fn f2960() { let _: &usize = &quire_events::limits::PAYLOAD_BYTES_MAX; }
use quire_events::limits::BATCH_BYTES_MAX as _;
fn f2962() { let _: &usize = &quire_events::limits::BATCH_BYTES_MAX; }
use quire_events::limits::BATCH_STATEMENTS_MAX as _;
fn f2964() { let _: &usize = &quire_events::limits::BATCH_STATEMENTS_MAX; }
use quire_events::limits::OUTCOME_BYTES_MAX as _;
fn f2966() { let _: &usize = &quire_events::limits::OUTCOME_BYTES_MAX; }
use quire_events::limits::BATCH_OPERATIONS_MAX as _;
fn f2968() { let _: &usize = &quire_events::limits::BATCH_OPERATIONS_MAX; }
use quire_events::limits::APPEND_EVENTS_MAX as _;
fn f2970() { let _: &usize = &quire_events::limits::APPEND_EVENTS_MAX; }
use quire_events::limits::TAGS_MAX as _;
fn f2972() { let _: &usize = &quire_events::limits::TAGS_MAX; }
use quire_events::limits::FILTER_TYPES_MAX as _;
fn f2974() { let _: &usize = &quire_events::limits::FILTER_TYPES_MAX; }
use quire_events::limits::FILTERS_MAX as _;
fn f2976() { let _: &usize = &quire_events::limits::FILTERS_MAX; }
use quire_events::limits::PARKED_MAX as _;
fn f2978() { let _: &u64 = &quire_events::limits::PARKED_MAX; }
use quire_events::limits::PAGE_EVENTS_MAX as _;
fn f2980() { let _: &usize = &quire_events::limits::PAGE_EVENTS_MAX; }
use quire_events::limits::PAGE_BYTES_MAX as _;
fn f2982() { let _: &usize = &quire_events::limits::PAGE_BYTES_MAX; }
use quire_events::log::Error as _;
fn f2984(a0: String) { let _: quire_events::log::Error = quire_events::log::Error::Invalid { 0: a0 }; }
fn f2985(a0: usize, a1: usize) { let _: quire_events::log::Error = quire_events::log::Error::Conflict { append: a0, condition: a1 }; }
fn f2986(a0: quire_events::log::Source) { let _: quire_events::log::Error = quire_events::log::Error::VersionTaken { 0: a0 }; }
fn f2987(a0: String) { let _: quire_events::log::Error = quire_events::log::Error::DuplicateEvent { 0: a0 }; }
fn f2988() { let _: quire_events::log::Error = quire_events::log::Error::Fenced {  }; }
fn f2989(a0: String) { let _: quire_events::log::Error = quire_events::log::Error::Gone { 0: a0 }; }
fn f2990(a0: u64, a1: u64) { let _: quire_events::log::Error = quire_events::log::Error::BeyondHead { position: a0, head: a1 }; }
fn f2991(a0: quire_events::db::DbError) { let _: quire_events::log::Error = quire_events::log::Error::Db { 0: a0 }; }
fn f2992(it: quire_events::log::Error) { use quire_events::log::Error as E; match it { E::Invalid { .. } | E::Conflict { .. } | E::VersionTaken { .. } | E::DuplicateEvent { .. } | E::Fenced { .. } | E::Gone { .. } | E::BeyondHead { .. } | E::Db { .. } => {} } }
fn f2993() where quire_events::log::Error: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f2994() where quire_events::log::Error: Send + Sync {}
use quire_events::log::Condition as _;
fn f2996(a0: u64) { let _: quire_events::log::Condition = quire_events::log::Condition::Head { 0: a0 }; }
fn f2997(a0: quire_events::log::Filter, a1: u64) { let _: quire_events::log::Condition = quire_events::log::Condition::NoneSince { filter: a0, after: a1 }; }
fn f2998(it: quire_events::log::Condition) { use quire_events::log::Condition as E; match it { E::Head { .. } | E::NoneSince { .. } => {} } }
fn f2999() where quire_events::log::Condition: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3000() where quire_events::log::Condition: Send + Sync {}
use quire_events::log::Event as _;
fn f3002(it: quire_events::log::Event) { let _: &u64 = &it.position; }
fn f3003(it: quire_events::log::Event) { let _: &quire_events::log::NewEvent = &it.content; }
fn f3004(it: quire_events::log::Event) { let quire_events::log::Event { position: _, content: _ } = it; }
fn f3005() where quire_events::log::Event: std::ops::Deref {}
fn f3006() { let _: &str = <quire_events::log::Event>::COLUMNS; }
fn f3007(a0: quire_events::db::Row) -> Result<quire_events::log::Event, quire_events::db::DbError> { <quire_events::log::Event>::from_row(a0) }
fn f3008() where quire_events::log::Event: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3009() where quire_events::log::Event: Send + Sync {}
use quire_events::log::Filter as _;
fn f3011(it: quire_events::log::Filter) { let _: &Vec<String> = &it.types; }
fn f3012(it: quire_events::log::Filter) { let _: &Vec<String> = &it.tags; }
fn f3013(it: quire_events::log::Filter) { let _: &Option<(String, String)> = &it.source; }
fn f3014(it: quire_events::log::Filter) { let quire_events::log::Filter { types: _, tags: _, source: _ } = it; }
fn f3015<T: Into<String>>(a0: impl IntoIterator<Item = T>) -> quire_events::log::Filter { <quire_events::log::Filter>::types::<T>(a0) }
fn f3016(a0: impl Into<String>, a1: impl Into<String>) -> quire_events::log::Filter { <quire_events::log::Filter>::source(a0, a1) }
fn f3017(a0: quire_events::log::Filter, a1: impl Into<String>) -> quire_events::log::Filter { <quire_events::log::Filter>::tag(a0, a1) }
fn f3018<'s>(a0: &'s quire_events::log::Filter, a1: &quire_events::log::NewEvent) -> bool { <quire_events::log::Filter>::matches(a0, a1) }
fn f3019() where quire_events::log::Filter: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3020() where quire_events::log::Filter: Send + Sync {}
use quire_events::log::NewEvent as _;
fn f3022(it: quire_events::log::NewEvent) { let _: &String = &it.kind; }
fn f3023(it: quire_events::log::NewEvent) { let _: &Option<String> = &it.id; }
fn f3024(it: quire_events::log::NewEvent) { let _: &Option<quire_events::log::Source> = &it.source; }
fn f3025(it: quire_events::log::NewEvent) { let _: &Vec<String> = &it.tags; }
fn f3026(it: quire_events::log::NewEvent) { let _: &std::time::SystemTime = &it.created_at; }
fn f3027(it: quire_events::log::NewEvent) { let _: &String = &it.media_type; }
fn f3028(it: quire_events::log::NewEvent) { let _: &String = &it.meta; }
fn f3029(it: quire_events::log::NewEvent) { let _: &bytes::Bytes = &it.payload; }
fn f3030(it: quire_events::log::NewEvent) { let quire_events::log::NewEvent { kind: _, id: _, source: _, tags: _, created_at: _, media_type: _, meta: _, payload: _ } = it; }
fn f3031(a0: impl Into<String>, a1: impl Into<bytes::Bytes>) -> quire_events::log::NewEvent { <quire_events::log::NewEvent>::new(a0, a1) }
fn f3032(a0: quire_events::log::NewEvent, a1: impl Into<String>) -> quire_events::log::NewEvent { <quire_events::log::NewEvent>::id(a0, a1) }
fn f3033(a0: quire_events::log::NewEvent, a1: impl Into<String>, a2: impl Into<String>, a3: u64) -> quire_events::log::NewEvent { <quire_events::log::NewEvent>::source(a0, a1, a2, a3) }
fn f3034(a0: quire_events::log::NewEvent, a1: impl Into<String>) -> quire_events::log::NewEvent { <quire_events::log::NewEvent>::tag(a0, a1) }
fn f3035() where quire_events::log::NewEvent: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3036() where quire_events::log::NewEvent: Send + Sync {}
use quire_events::log::Source as _;
fn f3038(it: quire_events::log::Source) { let _: &String = &it.kind; }
fn f3039(it: quire_events::log::Source) { let _: &String = &it.id; }
fn f3040(it: quire_events::log::Source) { let _: &Option<u64> = &it.version; }
fn f3041(it: quire_events::log::Source) { let quire_events::log::Source { kind: _, id: _, version: _ } = it; }
fn f3042() where quire_events::log::Source: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3043() where quire_events::log::Source: Send + Sync {}
use quire_events::log::Log as _;
async fn f3045(a0: std::sync::Arc<dyn quire_events::db::Database>, a1: &str) -> Result<quire_events::log::Log, quire_events::log::Error> { <quire_events::log::Log>::open(a0, a1).await }
fn f3046(a0: quire_events::log::Log, a1: usize) -> quire_events::log::Log { <quire_events::log::Log>::payload_bytes_max(a0, a1) }
fn f3047<'s>(a0: &'s quire_events::log::Log) -> &'s std::sync::Arc<dyn quire_events::db::Database> { <quire_events::log::Log>::database(a0) }
fn f3048<'s>(a0: &'s quire_events::log::Log) -> &'s quire_events::log::LogTable { <quire_events::log::Log>::table(a0) }
async fn f3049<'s>(a0: &'s quire_events::log::Log, a1: Vec<quire_events::log::NewEvent>) -> Result<u64, quire_events::log::Error> { <quire_events::log::Log>::append(a0, a1).await }
async fn f3050<'s>(a0: &'s quire_events::log::Log, a1: &str, a2: &str, a3: u64, a4: Vec<quire_events::log::NewEvent>) -> Result<u64, quire_events::log::Error> { <quire_events::log::Log>::append_to(a0, a1, a2, a3, a4).await }
async fn f3051<'s>(a0: &'s quire_events::log::Log, a1: Vec<quire_events::log::NewEvent>, a2: &[quire_events::log::Filter], a3: quire_events::feed::Position) -> Result<u64, quire_events::log::Error> { <quire_events::log::Log>::append_since(a0, a1, a2, a3).await }
async fn f3052<'s>(a0: &'s quire_events::log::Log, a1: Vec<quire_events::log::NewEvent>, a2: Vec<quire_events::log::Condition>) -> Result<u64, quire_events::log::Error> { <quire_events::log::Log>::append_if(a0, a1, a2).await }
async fn f3053<'s>(a0: &'s quire_events::log::Log) -> Result<u64, quire_events::log::Error> { <quire_events::log::Log>::head(a0).await }
async fn f3054<'s>(a0: &'s quire_events::log::Log, a1: u64, a2: quire_events::log::Filter) -> Result<quire_events::log::Cursor, quire_events::log::Error> { <quire_events::log::Log>::read_after(a0, a1, a2).await }
async fn f3055<'s>(a0: &'s quire_events::log::Log, a1: u64, a2: quire_events::log::Filter) -> Result<quire_events::log::Cursor, quire_events::log::Error> { <quire_events::log::Log>::read_backward(a0, a1, a2).await }
fn f3056<'s>(a0: &'s quire_events::log::Log, a1: u64, a2: quire_events::log::Filter) -> quire_events::log::Follower { <quire_events::log::Log>::follow(a0, a1, a2) }
fn f3057<'s>(a0: &'s quire_events::log::Log) -> quire_events::feed::SqlFeed { <quire_events::log::Log>::feed(a0) }
fn f3058() where quire_events::log::Log: Clone {}
fn f3059() where quire_events::log::Log: Send + Sync {}
use quire_events::log::append_all as _;
async fn f3061(a0: &dyn quire_events::db::Database, a1: &quire_events::db::WriteId, a2: Vec<quire_events::log::Append<'_>>, a3: Option<&quire_events::lease::Fence>) -> Result<Vec<u64>, quire_events::log::Error> { quire_events::log::append_all(a0, a1, a2, a3).await }
use quire_events::log::Append as _;
fn f3063<'a>(it: quire_events::log::Append<'a>) { let _: &&'a quire_events::log::LogTable = &it.log; }
fn f3064<'a>(it: quire_events::log::Append<'a>) { let _: &Vec<quire_events::log::NewEvent> = &it.events; }
fn f3065<'a>(it: quire_events::log::Append<'a>) { let _: &Vec<quire_events::log::Condition> = &it.only_if; }
fn f3066<'a>(it: quire_events::log::Append<'a>) { let quire_events::log::Append { log: _, events: _, only_if: _ } = it; }
use quire_events::log::Plan as _;
fn f3068(a0: Vec<quire_events::log::Append<'_>>, a1: Option<&quire_events::lease::Fence>) -> Result<(quire_events::log::Plan, quire_events::db::Batch), quire_events::log::Error> { <quire_events::log::Plan>::new(a0, a1) }
fn f3069<'s>(a0: &'s quire_events::log::Plan, a1: Result<Vec<quire_events::db::Done>, quire_events::db::DbError>) -> Result<Vec<u64>, quire_events::log::Error> { <quire_events::log::Plan>::heads(a0, a1) }
fn f3070() where quire_events::log::Plan: std::fmt::Debug + Default {}
fn f3071() where quire_events::log::Plan: Send + Sync {}
use quire_events::log::Cursor as _;
fn f3073<'s>(a0: &'s quire_events::log::Cursor) -> u64 { <quire_events::log::Cursor>::head(a0) }
async fn f3074<'s>(a0: &'s mut quire_events::log::Cursor) -> Result<Option<quire_events::log::Event>, quire_events::log::Error> { <quire_events::log::Cursor>::next(a0).await }
async fn f3075(a0: quire_events::log::Cursor) -> Result<Vec<quire_events::log::Event>, quire_events::log::Error> { <quire_events::log::Cursor>::collect(a0).await }
fn f3076() where quire_events::log::Cursor: Send + Sync {}
use quire_events::log::Follower as _;
async fn f3078<'s>(a0: &'s mut quire_events::log::Follower) -> Result<quire_events::log::Event, quire_events::log::Error> { <quire_events::log::Follower>::next(a0).await }
fn f3079() where quire_events::log::Follower: Send + Sync {}
use quire_events::log::LogTable as _;
fn f3081<'s>(a0: &'s quire_events::log::LogTable) -> i64 { <quire_events::log::LogTable>::id(a0) }
fn f3082<'s>(a0: &'s quire_events::log::LogTable) -> String { <quire_events::log::LogTable>::topic(a0) }
fn f3083<'s>(a0: &'s quire_events::log::LogTable) -> quire_events::db::Statement { <quire_events::log::LogTable>::select_head(a0) }
fn f3084<'s>(a0: &'s quire_events::log::LogTable, a1: Option<quire_events::db::Row>) -> Result<u64, quire_events::log::Error> { <quire_events::log::LogTable>::head_from_row(a0, a1) }
fn f3085<'s>(a0: &'s quire_events::log::LogTable, a1: u64) -> quire_events::db::Statement { <quire_events::log::LogTable>::raise_head(a0, a1) }
fn f3086<'s>(a0: &'s quire_events::log::LogTable, a1: quire_events::log::NewEvent, a2: u64) -> Vec<quire_events::db::Statement> { <quire_events::log::LogTable>::insert(a0, a1, a2) }
fn f3087<'s>(a0: &'s quire_events::log::LogTable, a1: &str) -> quire_events::db::Statement { <quire_events::log::LogTable>::select_position(a0, a1) }
fn f3088<'s>(a0: &'s quire_events::log::LogTable, a1: &str, a2: &quire_events::log::Filter, a3: &quire_events::log::Window) -> quire_events::db::Statement { <quire_events::log::LogTable>::select(a0, a1, a2, a3) }
fn f3089() where quire_events::log::LogTable: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3090() where quire_events::log::LogTable: Send + Sync {}
use quire_events::log::Window as _;
fn f3092(a0: std::ops::RangeInclusive<u64>, a1: bool) -> quire_events::log::Window { <quire_events::log::Window>::new(a0, a1) }
fn f3093<'s>(a0: &'s quire_events::log::Window) -> bool { <quire_events::log::Window>::is_empty(a0) }
fn f3094<'s>(a0: &'s quire_events::log::Window, a1: &mut quire_events::db::Statement) -> String { <quire_events::log::Window>::sql(a0, a1) }
fn f3095<'s>(a0: &'s mut quire_events::log::Window, a1: usize) { <quire_events::log::Window>::limit(a0, a1) }
fn f3096<'s>(a0: &'s mut quire_events::log::Window, a1: &[quire_events::db::Row]) -> Result<(), quire_events::db::DbError> { <quire_events::log::Window>::advance(a0, a1) }
fn f3097() where quire_events::log::Window: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3098() where quire_events::log::Window: Send + Sync {}
use quire_events::payload::Packet as _;
fn f3100(it: quire_events::payload::Packet) { let _: &String = &it.media_type; }
fn f3101(it: quire_events::payload::Packet) { let _: &bytes::Bytes = &it.data; }
fn f3102(it: quire_events::payload::Packet) { let quire_events::payload::Packet { media_type: _, data: _ } = it; }
fn f3103() where quire_events::payload::Packet: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3104() where quire_events::payload::Packet: Send + Sync {}
use quire_events::payload::Error as _;
fn f3106(a0: &'static str) { let _: quire_events::payload::Error = quire_events::payload::Error::NotRegistered { 0: a0 }; }
fn f3107(a0: String) { let _: quire_events::payload::Error = quire_events::payload::Error::UnknownName { 0: a0 }; }
fn f3108(a0: String) { let _: quire_events::payload::Error = quire_events::payload::Error::AlreadyRegistered { 0: a0 }; }
fn f3109(a0: String) { let _: quire_events::payload::Error = quire_events::payload::Error::InvalidName { 0: a0 }; }
fn f3110(a0: String, a1: String) { let _: quire_events::payload::Error = quire_events::payload::Error::MediaType { kind: a0, media_type: a1 }; }
fn f3111(a0: String, a1: usize) { let _: quire_events::payload::Error = quire_events::payload::Error::TooNew { kind: a0, version: a1 }; }
fn f3112(a0: String, a1: usize, a2: quire_events::BoxError) { let _: quire_events::payload::Error = quire_events::payload::Error::Content { kind: a0, version: a1, cause: a2 }; }
fn f3113(it: quire_events::payload::Error) { use quire_events::payload::Error as E; match it { E::NotRegistered { .. } | E::UnknownName { .. } | E::AlreadyRegistered { .. } | E::InvalidName { .. } | E::MediaType { .. } | E::TooNew { .. } | E::Content { .. } => {} } }
fn f3114() where quire_events::payload::Error: std::fmt::Debug + std::error::Error {}
fn f3115() where quire_events::payload::Error: Send + Sync {}
use quire_events::payload::Upcasters as _;
fn f3117(a0: quire_events::payload::Upcasters, a1: &str, a2: usize, a3: impl Fn (serde_json::Value) -> Result<serde_json::Value, quire_events::BoxError> + Send + Sync + 'static) -> quire_events::payload::Upcasters { <quire_events::payload::Upcasters>::register(a0, a1, a2, a3) }
fn f3118<'s>(a0: &'s quire_events::payload::Upcasters, a1: &str) -> usize { <quire_events::payload::Upcasters>::version(a0, a1) }
fn f3119<'s, T: serde::Serialize>(a0: &'s quire_events::payload::Upcasters, a1: &str, a2: &T) -> Result<quire_events::payload::Packet, quire_events::payload::Error> { <quire_events::payload::Upcasters>::encode::<T>(a0, a1, a2) }
fn f3120<'s, T: serde::de::DeserializeOwned>(a0: &'s quire_events::payload::Upcasters, a1: &str, a2: &str, a3: &[u8]) -> Result<T, quire_events::payload::Error> { <quire_events::payload::Upcasters>::decode::<T>(a0, a1, a2, a3) }
fn f3121() where quire_events::payload::Upcasters: Clone + Default {}
fn f3122() where quire_events::payload::Upcasters: Send + Sync {}
use quire_events::payload::Payload as _;
fn f3124<T: std::any::Any + Send + Sync>(a0: T) -> quire_events::payload::Payload { <quire_events::payload::Payload>::new::<T>(a0) }
fn f3125<'s, T: std::any::Any>(a0: &'s quire_events::payload::Payload) -> Option<&'s T> { <quire_events::payload::Payload>::get::<T>(a0) }
fn f3126() where quire_events::payload::Payload: Clone + std::fmt::Debug {}
fn f3127() where quire_events::payload::Payload: Send + Sync {}
use quire_events::payload::Registry as _;
fn f3129<T>(a0: quire_events::payload::Registry, a1: &str) -> Result<quire_events::payload::Registry, quire_events::payload::Error> where T : serde::Serialize + serde::de::DeserializeOwned + std::any::Any + Send + Sync { <quire_events::payload::Registry>::register::<T>(a0, a1) }
fn f3130(a0: quire_events::payload::Registry, a1: quire_events::payload::Upcasters) -> quire_events::payload::Registry { <quire_events::payload::Registry>::upcasters(a0, a1) }
fn f3131<'s>(a0: &'s quire_events::payload::Registry, a1: &str) -> bool { <quire_events::payload::Registry>::has(a0, a1) }
fn f3132<'s>(a0: &'s quire_events::payload::Registry, a1: &quire_events::payload::Payload) -> Result<&'s str, quire_events::payload::Error> { <quire_events::payload::Registry>::name_of(a0, a1) }
fn f3133<'s>(a0: &'s quire_events::payload::Registry, a1: &quire_events::payload::Payload) -> Result<(&'s str, quire_events::payload::Packet), quire_events::payload::Error> { <quire_events::payload::Registry>::encode(a0, a1) }
fn f3134<'s>(a0: &'s quire_events::payload::Registry, a1: &str, a2: &str, a3: &[u8]) -> Result<quire_events::payload::Payload, quire_events::payload::Error> { <quire_events::payload::Registry>::decode(a0, a1, a2, a3) }
fn f3135() where quire_events::payload::Registry: Clone + Default {}
fn f3136() where quire_events::payload::Registry: Send + Sync {}
use quire_events::persistence::provider_tests as _;
use quire_events::persistence::sql as _;
use quire_events::persistence::RedbProvider as _;
fn f3140(a0: std::sync::Arc<redb::Database>) -> quire_events::persistence::RedbProvider { <quire_events::persistence::RedbProvider>::new(a0) }
async fn f3141(a0: impl Into<std::path::PathBuf>, a1: std::time::Duration) -> Result<quire_events::persistence::RedbProvider, quire_events::persistence::Error> { <quire_events::persistence::RedbProvider>::open_file(a0, a1).await }
fn f3142() where quire_events::persistence::RedbProvider: quire_events::persistence::Provider {}
fn f3143() where quire_events::persistence::RedbProvider: Clone {}
fn f3144() where quire_events::persistence::RedbProvider: Send + Sync {}
use quire_events::persistence::Packet as _;
use quire_events::persistence::Batch as _;
fn f3148(it: quire_events::persistence::Batch) { let quire_events::persistence::Batch { 0: _ } = it; }
fn f3152<'s>(a0: &'s quire_events::persistence::Batch) { <quire_events::persistence::Batch>::must_validate(a0) }
fn f3153<'s>(a0: &'s quire_events::persistence::Batch, a1: &str) -> Result<(), quire_events::persistence::Error> { <quire_events::persistence::Batch>::validate(a0, a1) }
fn f3154() where quire_events::persistence::Batch: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3155() where quire_events::persistence::Batch: Send + Sync {}
use quire_events::persistence::AggregateMetaData as _;
fn f3157(it: quire_events::persistence::AggregateMetaData) { let _: &String = &it.handler_key; }
fn f3158(it: quire_events::persistence::AggregateMetaData) { let _: &String = &it.instance_id; }
fn f3159(it: quire_events::persistence::AggregateMetaData) { let _: &u64 = &it.revision; }
fn f3160(it: quire_events::persistence::AggregateMetaData) { let _: &String = &it.last_event_id; }
fn f3161(it: quire_events::persistence::AggregateMetaData) { let quire_events::persistence::AggregateMetaData { handler_key: _, instance_id: _, revision: _, last_event_id: _ } = it; }
fn f3162() where quire_events::persistence::AggregateMetaData: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3163() where quire_events::persistence::AggregateMetaData: Send + Sync {}
use quire_events::persistence::BatchResult as _;
fn f3165(it: quire_events::persistence::BatchResult) { let _: &std::collections::BTreeMap<String, u64> = &it.event_offsets; }
fn f3166(it: quire_events::persistence::BatchResult) { let quire_events::persistence::BatchResult { event_offsets: _ } = it; }
fn f3167() where quire_events::persistence::BatchResult: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3168() where quire_events::persistence::BatchResult: Send + Sync {}
use quire_events::persistence::Event as _;
fn f3170(it: quire_events::persistence::Event) { let _: &u64 = &it.offset; }
fn f3171(it: quire_events::persistence::Event) { let _: &quire_events::persistence::Envelope = &it.envelope; }
fn f3172(it: quire_events::persistence::Event) { let quire_events::persistence::Event { offset: _, envelope: _ } = it; }
fn f3173<'s>(a0: &'s quire_events::persistence::Event) -> &'s str { <quire_events::persistence::Event>::id(a0) }
fn f3174() where quire_events::persistence::Event: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3175() where quire_events::persistence::Event: Send + Sync {}
use quire_events::persistence::ProcessInstance as _;
fn f3177(it: quire_events::persistence::ProcessInstance) { let _: &String = &it.handler_key; }
fn f3178(it: quire_events::persistence::ProcessInstance) { let _: &String = &it.instance_id; }
fn f3179(it: quire_events::persistence::ProcessInstance) { let _: &u64 = &it.revision; }
fn f3180(it: quire_events::persistence::ProcessInstance) { let _: &quire_events::payload::Packet = &it.packet; }
fn f3181(it: quire_events::persistence::ProcessInstance) { let quire_events::persistence::ProcessInstance { handler_key: _, instance_id: _, revision: _, packet: _ } = it; }
fn f3182() where quire_events::persistence::ProcessInstance: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3183() where quire_events::persistence::ProcessInstance: Send + Sync {}
use quire_events::persistence::QueueMessage as _;
fn f3185(it: quire_events::persistence::QueueMessage) { let _: &u64 = &it.revision; }
fn f3186(it: quire_events::persistence::QueueMessage) { let _: &u32 = &it.failure_count; }
fn f3187(it: quire_events::persistence::QueueMessage) { let _: &std::time::SystemTime = &it.next_attempt_at; }
fn f3188(it: quire_events::persistence::QueueMessage) { let _: &quire_events::persistence::Envelope = &it.envelope; }
fn f3189(it: quire_events::persistence::QueueMessage) { let quire_events::persistence::QueueMessage { revision: _, failure_count: _, next_attempt_at: _, envelope: _ } = it; }
fn f3190(a0: quire_events::persistence::Envelope, a1: std::time::SystemTime) -> quire_events::persistence::QueueMessage { <quire_events::persistence::QueueMessage>::new(a0, a1) }
fn f3191<'s>(a0: &'s quire_events::persistence::QueueMessage) -> &'s str { <quire_events::persistence::QueueMessage>::id(a0) }
fn f3192() where quire_events::persistence::QueueMessage: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3193() where quire_events::persistence::QueueMessage: Send + Sync {}
use quire_events::persistence::Envelope as _;
fn f3195(it: quire_events::persistence::Envelope) { let _: &String = &it.message_id; }
fn f3196(it: quire_events::persistence::Envelope) { let _: &String = &it.causation_id; }
fn f3197(it: quire_events::persistence::Envelope) { let _: &String = &it.correlation_id; }
fn f3198(it: quire_events::persistence::Envelope) { let _: &quire_events::persistence::Identity = &it.source_application; }
fn f3199(it: quire_events::persistence::Envelope) { let _: &quire_events::persistence::Identity = &it.source_handler; }
fn f3200(it: quire_events::persistence::Envelope) { let _: &String = &it.source_instance_id; }
fn f3201(it: quire_events::persistence::Envelope) { let _: &String = &it.created_at; }
fn f3202(it: quire_events::persistence::Envelope) { let _: &String = &it.scheduled_for; }
fn f3203(it: quire_events::persistence::Envelope) { let _: &String = &it.description; }
fn f3204(it: quire_events::persistence::Envelope) { let _: &String = &it.portable_name; }
fn f3205(it: quire_events::persistence::Envelope) { let _: &String = &it.media_type; }
fn f3206(it: quire_events::persistence::Envelope) { let _: &bytes::Bytes = &it.data; }
fn f3207(it: quire_events::persistence::Envelope) { let _: &Option<quire_events::persistence::Identity> = &it.source_site; }
fn f3208(it: quire_events::persistence::Envelope) { let quire_events::persistence::Envelope { message_id: _, causation_id: _, correlation_id: _, source_application: _, source_handler: _, source_instance_id: _, created_at: _, scheduled_for: _, description: _, portable_name: _, media_type: _, data: _, source_site: _ } = it; }
fn f3209<'s>(a0: &'s quire_events::persistence::Envelope) -> Result<(), String> { <quire_events::persistence::Envelope>::validate(a0) }
fn f3210<'s>(a0: &'s quire_events::persistence::Envelope) -> bool { <quire_events::persistence::Envelope>::is_timeout(a0) }
fn f3212() where quire_events::persistence::Envelope: Send + Sync {}
use quire_events::persistence::Identity as _;
fn f3214(it: quire_events::persistence::Identity) { let _: &String = &it.name; }
fn f3215(it: quire_events::persistence::Identity) { let _: &String = &it.key; }
fn f3216(it: quire_events::persistence::Identity) { let quire_events::persistence::Identity { name: _, key: _ } = it; }
fn f3217(a0: impl Into<String>, a1: impl Into<String>) -> quire_events::persistence::Identity { <quire_events::persistence::Identity>::new(a0, a1) }
fn f3219() where quire_events::persistence::Identity: Send + Sync {}
use quire_events::persistence::Error as _;
fn f3222(a0: String) { let _: quire_events::persistence::Error = quire_events::persistence::Error::UnknownMessage { 0: a0 }; }
fn f3223(a0: String) { let _: quire_events::persistence::Error = quire_events::persistence::Error::DuplicateEvent { 0: a0 }; }
fn f3224(a0: String) { let _: quire_events::persistence::Error = quire_events::persistence::Error::Invalid { 0: a0 }; }
fn f3225() { let _: quire_events::persistence::Error = quire_events::persistence::Error::DataStoreClosed {  }; }
fn f3226() { let _: quire_events::persistence::Error = quire_events::persistence::Error::DataStoreLocked {  }; }
fn f3227() { let _: quire_events::persistence::Error = quire_events::persistence::Error::LockExpired {  }; }
fn f3228(a0: quire_events::db::DbError) { let _: quire_events::persistence::Error = quire_events::persistence::Error::LockNotRenewed { 0: a0 }; }
fn f3229(a0: quire_events::db::DbError) { let _: quire_events::persistence::Error = quire_events::persistence::Error::Db { 0: a0 }; }
fn f3230(a0: Vec<quire_events::persistence::Error>) { let _: quire_events::persistence::Error = quire_events::persistence::Error::Several { 0: a0 }; }
fn f3231(it: quire_events::persistence::Error) { use quire_events::persistence::Error as E; match it { E::Conflict { .. } | E::UnknownMessage { .. } | E::DuplicateEvent { .. } | E::Invalid { .. } | E::DataStoreClosed { .. } | E::DataStoreLocked { .. } | E::LockExpired { .. } | E::LockNotRenewed { .. } | E::Db { .. } | E::Several { .. } => {} } }
fn f3232<'s>(a0: &'s quire_events::persistence::Error) -> bool { <quire_events::persistence::Error>::is_conflict(a0) }
fn f3233() where quire_events::persistence::Error: From<quire_events::lease::Loss> {}
fn f3234() where quire_events::persistence::Error: From<quire_events::log::Error> {}
fn f3235() where quire_events::persistence::Error: From<prost::DecodeError> {}
fn f3236() where quire_events::persistence::Error: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f3237() where quire_events::persistence::Error: Send + Sync {}
use quire_events::persistence::MemoryProvider as _;
fn f3239() where quire_events::persistence::MemoryProvider: quire_events::persistence::Provider {}
fn f3240() where quire_events::persistence::MemoryProvider: Clone + Default {}
fn f3241() where quire_events::persistence::MemoryProvider: Send + Sync {}
use quire_events::persistence::AsyncOperationVisitor as _;
use quire_events::persistence::Operation as _;
use quire_events::persistence::OperationVisitor as _;
use quire_events::persistence::RemoveProcessInstance as _;
fn f3246(it: quire_events::persistence::RemoveProcessInstance) { let _: &quire_events::persistence::ProcessInstance = &it.instance; }
fn f3247(it: quire_events::persistence::RemoveProcessInstance) { let quire_events::persistence::RemoveProcessInstance { instance: _ } = it; }
fn f3248() where quire_events::persistence::RemoveProcessInstance: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3249() where quire_events::persistence::RemoveProcessInstance: Send + Sync {}
use quire_events::persistence::RemoveQueueMessage as _;
fn f3251(it: quire_events::persistence::RemoveQueueMessage) { let _: &quire_events::persistence::QueueMessage = &it.message; }
fn f3252(it: quire_events::persistence::RemoveQueueMessage) { let quire_events::persistence::RemoveQueueMessage { message: _ } = it; }
fn f3253() where quire_events::persistence::RemoveQueueMessage: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3254() where quire_events::persistence::RemoveQueueMessage: Send + Sync {}
use quire_events::persistence::SaveAggregateMetaData as _;
fn f3256(it: quire_events::persistence::SaveAggregateMetaData) { let _: &quire_events::persistence::AggregateMetaData = &it.meta_data; }
fn f3257(it: quire_events::persistence::SaveAggregateMetaData) { let quire_events::persistence::SaveAggregateMetaData { meta_data: _ } = it; }
fn f3258() where quire_events::persistence::SaveAggregateMetaData: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3259() where quire_events::persistence::SaveAggregateMetaData: Send + Sync {}
use quire_events::persistence::SaveEvent as _;
fn f3261(it: quire_events::persistence::SaveEvent) { let _: &quire_events::persistence::Envelope = &it.envelope; }
fn f3262(it: quire_events::persistence::SaveEvent) { let quire_events::persistence::SaveEvent { envelope: _ } = it; }
fn f3263() where quire_events::persistence::SaveEvent: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3264() where quire_events::persistence::SaveEvent: Send + Sync {}
use quire_events::persistence::SaveOffset as _;
fn f3266(it: quire_events::persistence::SaveOffset) { let _: &String = &it.application_key; }
fn f3267(it: quire_events::persistence::SaveOffset) { let _: &u64 = &it.current_offset; }
fn f3268(it: quire_events::persistence::SaveOffset) { let _: &u64 = &it.next_offset; }
fn f3269(it: quire_events::persistence::SaveOffset) { let quire_events::persistence::SaveOffset { application_key: _, current_offset: _, next_offset: _ } = it; }
fn f3270() where quire_events::persistence::SaveOffset: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3271() where quire_events::persistence::SaveOffset: Send + Sync {}
use quire_events::persistence::SaveProcessInstance as _;
fn f3273(it: quire_events::persistence::SaveProcessInstance) { let _: &quire_events::persistence::ProcessInstance = &it.instance; }
fn f3274(it: quire_events::persistence::SaveProcessInstance) { let quire_events::persistence::SaveProcessInstance { instance: _ } = it; }
fn f3275() where quire_events::persistence::SaveProcessInstance: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3276() where quire_events::persistence::SaveProcessInstance: Send + Sync {}
use quire_events::persistence::SaveQueueMessage as _;
fn f3278(it: quire_events::persistence::SaveQueueMessage) { let _: &quire_events::persistence::QueueMessage = &it.message; }
fn f3279(it: quire_events::persistence::SaveQueueMessage) { let quire_events::persistence::SaveQueueMessage { message: _ } = it; }
fn f3280() where quire_events::persistence::SaveQueueMessage: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3281() where quire_events::persistence::SaveQueueMessage: Send + Sync {}
use quire_events::persistence::DataStoreSet as _;
fn f3283(a0: std::sync::Arc<dyn quire_events::persistence::Provider>) -> quire_events::persistence::DataStoreSet { <quire_events::persistence::DataStoreSet>::new(a0) }
async fn f3284<'s>(a0: &'s quire_events::persistence::DataStoreSet, a1: &str) -> Result<std::sync::Arc<dyn quire_events::persistence::DataStore>, quire_events::persistence::Error> { <quire_events::persistence::DataStoreSet>::get(a0, a1).await }
async fn f3285<'s>(a0: &'s quire_events::persistence::DataStoreSet) -> Result<(), quire_events::persistence::Error> { <quire_events::persistence::DataStoreSet>::close(a0).await }
fn f3286() where quire_events::persistence::DataStoreSet: Send + Sync {}
use quire_events::persistence::SqlProvider as _;
fn f3288(a0: std::sync::Arc<dyn quire_events::db::Database>) -> quire_events::persistence::SqlProvider { <quire_events::persistence::SqlProvider>::new(a0) }
fn f3289(a0: &str, a1: quire_events::db::PoolOptions) -> Result<quire_events::persistence::SqlProvider, quire_events::persistence::Error> { <quire_events::persistence::SqlProvider>::connect(a0, a1) }
fn f3290(a0: quire_events::persistence::SqlProvider, a1: std::sync::Arc<dyn quire_events::persistence::sql::Driver>) -> quire_events::persistence::SqlProvider { <quire_events::persistence::SqlProvider>::driver(a0, a1) }
fn f3291(a0: quire_events::persistence::SqlProvider, a1: quire_events::lease::LeaseOptions) -> quire_events::persistence::SqlProvider { <quire_events::persistence::SqlProvider>::lock(a0, a1) }
fn f3292<'s>(a0: &'s quire_events::persistence::SqlProvider) -> &'s std::sync::Arc<dyn quire_events::db::Database> { <quire_events::persistence::SqlProvider>::database(a0) }
async fn f3293<'s>(a0: &'s quire_events::persistence::SqlProvider, a1: &str) -> Result<quire_events::feed::SqlFeed, quire_events::persistence::Error> { <quire_events::persistence::SqlProvider>::feed(a0, a1).await }
fn f3294() where quire_events::persistence::SqlProvider: quire_events::persistence::Provider {}
fn f3295() where quire_events::persistence::SqlProvider: Clone {}
fn f3296() where quire_events::persistence::SqlProvider: Send + Sync {}
use quire_events::persistence::AggregateRepository as _;
async fn f3298<'s, X: quire_events::persistence::AggregateRepository>(a0: &'s X, a1: &str, a2: &str) -> Result<quire_events::persistence::AggregateMetaData, quire_events::persistence::Error> { <X as quire_events::persistence::AggregateRepository>::load_aggregate_meta_data(a0, a1, a2).await }
use quire_events::persistence::DataStore as _;
async fn f3301<'s, X: quire_events::persistence::DataStore>(a0: &'s X) -> Result<(), quire_events::persistence::Error> { <X as quire_events::persistence::DataStore>::close(a0).await }
fn f3302<'s, X: quire_events::persistence::DataStore>(a0: &'s X) -> bool { <X as quire_events::persistence::DataStore>::is_usable(a0) }
struct f3303<X>(X); #[quire_events::async_trait] impl<X> quire_events::persistence::DataStore for f3303<X> where Self: quire_events::persistence::AggregateRepository + quire_events::persistence::EventRepository + quire_events::persistence::OffsetRepository + quire_events::persistence::ProcessRepository + quire_events::persistence::QueueRepository + quire_events::persistence::Persister + Send + Sync { async fn close (&self) -> Result<(), quire_events::persistence::Error>  { panic!() } }
use quire_events::persistence::EventRepository as _;
async fn f3305<'s, X: quire_events::persistence::EventRepository>(a0: &'s X) -> Result<u64, quire_events::persistence::Error> { <X as quire_events::persistence::EventRepository>::next_event_offset(a0).await }
async fn f3306<'s, X: quire_events::persistence::EventRepository>(a0: &'s X, a1: &[&str], a2: u64) -> Result<Box<dyn quire_events::persistence::EventResult>, quire_events::persistence::Error> { <X as quire_events::persistence::EventRepository>::load_events_by_type(a0, a1, a2).await }
async fn f3307<'s, X: quire_events::persistence::EventRepository>(a0: &'s X, a1: &str, a2: &str, a3: Option<&str>) -> Result<Box<dyn quire_events::persistence::EventResult>, quire_events::persistence::Error> { <X as quire_events::persistence::EventRepository>::load_events_by_source(a0, a1, a2, a3).await }
use quire_events::persistence::EventResult as _;
async fn f3310<'s, X: quire_events::persistence::EventResult>(a0: &'s mut X) -> Result<Option<quire_events::persistence::Event>, quire_events::persistence::Error> { <X as quire_events::persistence::EventResult>::next(a0).await }
fn f3311<'s, X: quire_events::persistence::EventResult>(a0: &'s mut X) { <X as quire_events::persistence::EventResult>::close(a0) }
struct f3312<X>(X); #[quire_events::async_trait] impl<X> quire_events::persistence::EventResult for f3312<X> where Self: Send { async fn next (&mut self) -> Result<Option<quire_events::persistence::Event>, quire_events::persistence::Error>  { panic!() } fn close (&mut self)  { panic!() } }
use quire_events::persistence::OffsetRepository as _;
async fn f3314<'s, X: quire_events::persistence::OffsetRepository>(a0: &'s X, a1: &str) -> Result<u64, quire_events::persistence::Error> { <X as quire_events::persistence::OffsetRepository>::load_offset(a0, a1).await }
use quire_events::persistence::Persister as _;
async fn f3317<'s, X: quire_events::persistence::Persister>(a0: &'s X, a1: quire_events::persistence::Batch) -> Result<quire_events::persistence::BatchResult, quire_events::persistence::Error> { <X as quire_events::persistence::Persister>::persist(a0, a1).await }
use quire_events::persistence::ProcessRepository as _;
async fn f3320<'s, X: quire_events::persistence::ProcessRepository>(a0: &'s X, a1: &str, a2: &str) -> Result<quire_events::persistence::ProcessInstance, quire_events::persistence::Error> { <X as quire_events::persistence::ProcessRepository>::load_process_instance(a0, a1, a2).await }
use quire_events::persistence::Provider as _;
async fn f3323<'s, X: quire_events::persistence::Provider>(a0: &'s X, a1: &str) -> Result<std::sync::Arc<dyn quire_events::persistence::DataStore>, quire_events::persistence::Error> { <X as quire_events::persistence::Provider>::open(a0, a1).await }
struct f3324<X>(X); #[quire_events::async_trait] impl<X> quire_events::persistence::Provider for f3324<X> where Self: Send + Sync { async fn open (&self, application_key : &str) -> Result<std::sync::Arc<dyn quire_events::persistence::DataStore>, quire_events::persistence::Error>  { panic!() } }
use quire_events::persistence::QueueRepository as _;
async fn f3326<'s, X: quire_events::persistence::QueueRepository>(a0: &'s X, a1: usize) -> Result<Vec<quire_events::persistence::QueueMessage>, quire_events::persistence::Error> { <X as quire_events::persistence::QueueRepository>::load_queue_messages(a0, a1).await }
use quire_events::poison::State as _;
fn f3329() { let _: quire_events::poison::State = quire_events::poison::State::Stopped {  }; }
fn f3330() { let _: quire_events::poison::State = quire_events::poison::State::Parked {  }; }
fn f3331() { let _: quire_events::poison::State = quire_events::poison::State::Skipped {  }; }
fn f3332(it: quire_events::poison::State) { use quire_events::poison::State as E; match it { E::Stopped { .. } | E::Parked { .. } | E::Skipped { .. } => {} } }
fn f3333() where quire_events::poison::State: std::fmt::Display {}
fn f3334() where quire_events::poison::State: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3335() where quire_events::poison::State: Send + Sync {}
use quire_events::poison::Poison as _;
fn f3337(it: quire_events::poison::Poison) { let _: &u64 = &it.generation; }
fn f3338(it: quire_events::poison::Poison) { let _: &String = &it.part; }
fn f3339(it: quire_events::poison::Poison) { let _: &u64 = &it.position; }
fn f3340(it: quire_events::poison::Poison) { let _: &String = &it.kind; }
fn f3341(it: quire_events::poison::Poison) { let _: &quire_events::poison::State = &it.state; }
fn f3342(it: quire_events::poison::Poison) { let _: &u32 = &it.attempts; }
fn f3343(it: quire_events::poison::Poison) { let _: &String = &it.error; }
fn f3344() where quire_events::poison::Poison: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3345() where quire_events::poison::Poison: Send + Sync {}
use quire_events::projections::admin as _;
use quire_events::projections::RecorderMetrics as _;
fn f3348() { let _: [f64 ; 4] = <quire_events::projections::RecorderMetrics>::BUCKETS; }
fn f3349() where quire_events::projections::RecorderMetrics: quire_events::projections::Metrics {}
fn f3350() where quire_events::projections::RecorderMetrics: Clone + Copy + std::fmt::Debug + Default {}
fn f3351() where quire_events::projections::RecorderMetrics: Send + Sync {}
use quire_events::projections::Metrics as _;
fn f3353<'s, X: quire_events::projections::Metrics>(a0: &'s X, a1: bool) { <X as quire_events::projections::Metrics>::received_notification(a0, a1) }
fn f3354<'s, X: quire_events::projections::Metrics>(a0: &'s X, a1: Option<&quire_events::projections::ProjectionNotification>) { <X as quire_events::projections::Metrics>::queue_notification(a0, a1) }
fn f3355<'s, X: quire_events::projections::Metrics>(a0: &'s X, a1: Option<&quire_events::projections::ProjectionNotification>) { <X as quire_events::projections::Metrics>::start_notification_processing(a0, a1) }
fn f3356<'s, X: quire_events::projections::Metrics>(a0: &'s X, a1: Option<&quire_events::projections::ProjectionNotification>, a2: bool, a3: std::time::Duration, a4: std::time::Duration) { <X as quire_events::projections::Metrics>::finish_notification_processing(a0, a1, a2, a3, a4) }
fn f3357<'s, X: quire_events::projections::Metrics>(a0: &'s X, a1: &str, a2: u64) { <X as quire_events::projections::Metrics>::lag(a0, a1, a2) }
fn f3358<'s, X: quire_events::projections::Metrics>(a0: &'s X, a1: &str, a2: &quire_events::poison::Poison) { <X as quire_events::projections::Metrics>::poison(a0, a1, a2) }
struct f3359<X>(X); impl<X> quire_events::projections::Metrics for f3359<X> where Self: Send + Sync {  }
use quire_events::projections::NopMetrics as _;
fn f3361() where quire_events::projections::NopMetrics: quire_events::projections::Metrics {}
fn f3362() where quire_events::projections::NopMetrics: Clone + Copy + std::fmt::Debug + Default {}
fn f3363() where quire_events::projections::NopMetrics: Send + Sync {}
use quire_events::projections::Payload as _;
use quire_events::projections::Registry as _;
use quire_events::projections::AggregateRoot as _;
fn f3367<'s, X: quire_events::projections::AggregateRoot>(a0: &'s mut X, a1: quire_events::projections::Changed<'_>) { <X as quire_events::projections::AggregateRoot>::apply(a0, a1) }
use quire_events::projections::Repository as _;
fn f3369<A: quire_events::projections::AggregateRoot>(a0: std::sync::Arc<dyn quire_events::projections::EventStore>, a1: &str) -> Result<quire_events::projections::Repository<A>, quire_events::projections::Error> { <quire_events::projections::Repository<A>>::new(a0, a1) }
async fn f3370<'s, A: quire_events::projections::AggregateRoot>(a0: &'s quire_events::projections::Repository<A>, a1: &mut quire_events::projections::Root<A>) -> Result<(), quire_events::projections::Error> { <quire_events::projections::Repository<A>>::save(a0, a1).await }
async fn f3371<'s, A: quire_events::projections::AggregateRoot>(a0: &'s quire_events::projections::Repository<A>, a1: quire_events::projections::AggregateId) -> Result<quire_events::projections::Root<A>, quire_events::projections::Error> { <quire_events::projections::Repository<A>>::get(a0, a1).await }
use quire_events::projections::Root as _;
fn f3373<A: quire_events::projections::AggregateRoot>(a0: quire_events::projections::AggregateId) -> quire_events::projections::Root<A> { <quire_events::projections::Root<A>>::new(a0) }
fn f3374<'s, A: quire_events::projections::AggregateRoot>(a0: &'s quire_events::projections::Root<A>) -> quire_events::projections::AggregateId { <quire_events::projections::Root<A>>::id(a0) }
fn f3375<'s, A: quire_events::projections::AggregateRoot>(a0: &'s quire_events::projections::Root<A>) -> u64 { <quire_events::projections::Root<A>>::version(a0) }
fn f3376<'s, A: quire_events::projections::AggregateRoot>(a0: &'s quire_events::projections::Root<A>) -> &'s [quire_events::projections::Message] { <quire_events::projections::Root<A>>::pending(a0) }
fn f3377<'s, A: quire_events::projections::AggregateRoot, T: std::any::Any + Send + Sync>(a0: &'s mut quire_events::projections::Root<A>, a1: T) { <quire_events::projections::Root<A>>::record::<T>(a0, a1) }
fn f3378<'s, A: quire_events::projections::AggregateRoot>(a0: &'s mut quire_events::projections::Root<A>, a1: &quire_events::projections::Message) { <quire_events::projections::Root<A>>::record_message(a0, a1) }
use quire_events::projections::Error as _;
fn f3380(a0: &'static str) { let _: quire_events::projections::Error = quire_events::projections::Error::InvalidArgument { 0: a0 }; }
fn f3381(a0: String) { let _: quire_events::projections::Error = quire_events::projections::Error::Invalid { 0: a0 }; }
fn f3382(a0: Vec<String>) { let _: quire_events::projections::Error = quire_events::projections::Error::IncompatibleMatcher { 0: a0 }; }
fn f3383(a0: &'static str) { let _: quire_events::projections::Error = quire_events::projections::Error::MissingMetadata { 0: a0 }; }
fn f3384(a0: &'static str, a1: serde_json::Value, a2: &'static str) { let _: quire_events::projections::Error = quire_events::projections::Error::MistypedMetadata { 0: a0, 1: a1, 2: a2 }; }
fn f3385() { let _: quire_events::projections::Error = quire_events::projections::Error::InvalidAggregateId {  }; }
fn f3386(a0: &'static str) { let _: quire_events::projections::Error = quire_events::projections::Error::PayloadNotRegistered { 0: a0 }; }
fn f3387(a0: String) { let _: quire_events::projections::Error = quire_events::projections::Error::UnknownPayload { 0: a0 }; }
fn f3388(a0: quire_events::payload::Error) { let _: quire_events::projections::Error = quire_events::projections::Error::Payload { 0: a0 }; }
fn f3389(a0: String) { let _: quire_events::projections::Error = quire_events::projections::Error::UnknownStream { 0: a0 }; }
fn f3390(a0: String) { let _: quire_events::projections::Error = quire_events::projections::Error::StreamExists { 0: a0 }; }
fn f3391(a0: String) { let _: quire_events::projections::Error = quire_events::projections::Error::TableExists { 0: a0 }; }
fn f3392() { let _: quire_events::projections::Error = quire_events::projections::Error::EmptyEventStream {  }; }
fn f3393(a0: String, a1: u64) { let _: quire_events::projections::Error = quire_events::projections::Error::ConcurrencyConflict { aggregate: a0, version: a1 }; }
fn f3394(a0: uuid::Uuid) { let _: quire_events::projections::Error = quire_events::projections::Error::DuplicateMessage { 0: a0 }; }
fn f3395() { let _: quire_events::projections::Error = quire_events::projections::Error::NoProjectionRequired {  }; }
fn f3396() { let _: quire_events::projections::Error = quire_events::projections::Error::ProjectionFailedToLock {  }; }
fn f3397() { let _: quire_events::projections::Error = quire_events::projections::Error::ProjectionPreviouslyLocked {  }; }
fn f3398(a0: u64, a1: u64) { let _: quire_events::projections::Error = quire_events::projections::Error::PositionBeyondEnd { position: a0, head: a1 }; }
fn f3399(a0: quire_events::BoxError) { let _: quire_events::projections::Error = quire_events::projections::Error::ProjectionHandler { 0: a0 }; }
fn f3400(a0: quire_events::BoxError) { let _: quire_events::projections::Error = quire_events::projections::Error::State { 0: a0 }; }
fn f3401() { let _: quire_events::projections::Error = quire_events::projections::Error::TooManyRetries {  }; }
fn f3402() { let _: quire_events::projections::Error = quire_events::projections::Error::ProcessorStopped {  }; }
fn f3403(a0: quire_events::persistence::Error) { let _: quire_events::projections::Error = quire_events::projections::Error::Queue { 0: a0 }; }
fn f3404(a0: quire_events::db::DbError) { let _: quire_events::projections::Error = quire_events::projections::Error::ConnFailedToAcquire { 0: a0 }; }
fn f3405(a0: quire_events::db::DbError) { let _: quire_events::projections::Error = quire_events::projections::Error::Db { 0: a0 }; }
fn f3406(it: quire_events::projections::Error) { use quire_events::projections::Error as E; match it { E::InvalidArgument { .. } | E::Invalid { .. } | E::IncompatibleMatcher { .. } | E::MissingMetadata { .. } | E::MistypedMetadata { .. } | E::InvalidAggregateId { .. } | E::PayloadNotRegistered { .. } | E::UnknownPayload { .. } | E::Payload { .. } | E::UnknownStream { .. } | E::StreamExists { .. } | E::TableExists { .. } | E::EmptyEventStream { .. } | E::ConcurrencyConflict { .. } | E::DuplicateMessage { .. } | E::NoProjectionRequired { .. } | E::ProjectionFailedToLock { .. } | E::ProjectionPreviouslyLocked { .. } | E::PositionBeyondEnd { .. } | E::ProjectionHandler { .. } | E::State { .. } | E::TooManyRetries { .. } | E::ProcessorStopped { .. } | E::Queue { .. } | E::ConnFailedToAcquire { .. } | E::Db { .. } => {} } }
fn f3407<'s>(a0: &'s quire_events::projections::Error) -> bool { <quire_events::projections::Error>::is_temporary(a0) }
fn f3408() where quire_events::projections::Error: From<quire_events::db::DbError> {}
fn f3409() where quire_events::projections::Error: From<quire_events::log::Error> {}
fn f3410() where quire_events::projections::Error: From<quire_events::payload::Error> {}
fn f3411() where quire_events::projections::Error: std::fmt::Debug + std::error::Error {}
fn f3412() where quire_events::projections::Error: Send + Sync {}
use quire_events::projections::AggregateId as _;
fn f3414(it: quire_events::projections::AggregateId) { let _: &uuid::Uuid = &it.0; }
fn f3415(it: quire_events::projections::AggregateId) { let quire_events::projections::AggregateId { 0: _ } = it; }
fn f3416() -> quire_events::projections::AggregateId { <quire_events::projections::AggregateId>::random() }
fn f3417() where quire_events::projections::AggregateId: std::str::FromStr {}
fn f3418() where quire_events::projections::AggregateId: std::fmt::Display {}
fn f3419() where quire_events::projections::AggregateId: Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f3420() where quire_events::projections::AggregateId: Send + Sync {}
use quire_events::projections::Changed as _;
fn f3422<'a>(it: quire_events::projections::Changed<'a>) { let _: &&'a str = &it.aggregate_type; }
fn f3423<'a>(it: quire_events::projections::Changed<'a>) { let _: &quire_events::projections::AggregateId = &it.aggregate_id; }
fn f3424<'a>(it: quire_events::projections::Changed<'a>) { let _: &u64 = &it.version; }
fn f3425<'a>(it: quire_events::projections::Changed<'a>) { let _: &&'a quire_events::projections::Message = &it.message; }
fn f3426<'a>(it: quire_events::projections::Changed<'a>) { let quire_events::projections::Changed { aggregate_type: _, aggregate_id: _, version: _, message: _ } = it; }
fn f3427<'a>(a0: &'a quire_events::projections::Message) -> Result<quire_events::projections::Changed<'a>, quire_events::projections::Error> { <quire_events::projections::Changed<'a>>::of(a0) }
use quire_events::projections::Message as _;
fn f3429(it: quire_events::projections::Message) { let _: &uuid::Uuid = &it.uuid; }
fn f3430(it: quire_events::projections::Message) { let _: &std::time::SystemTime = &it.created_at; }
fn f3431(it: quire_events::projections::Message) { let _: &quire_events::payload::Payload = &it.payload; }
fn f3432(it: quire_events::projections::Message) { let _: &quire_events::projections::Metadata = &it.metadata; }
fn f3433(it: quire_events::projections::Message) { let quire_events::projections::Message { uuid: _, created_at: _, payload: _, metadata: _ } = it; }
fn f3434<T: std::any::Any + Send + Sync>(a0: T) -> quire_events::projections::Message { <quire_events::projections::Message>::new::<T>(a0) }
fn f3435<'s>(a0: &'s quire_events::projections::Message, a1: impl Into<String>, a2: impl Into<serde_json::Value>) -> quire_events::projections::Message { <quire_events::projections::Message>::with_metadata(a0, a1, a2) }
fn f3436<'s>(a0: &'s quire_events::projections::Message, a1: &str, a2: quire_events::projections::AggregateId, a3: u64) -> quire_events::projections::Message { <quire_events::projections::Message>::with_aggregate(a0, a1, a2, a3) }
fn f3437<'s, T: std::any::Any>(a0: &'s quire_events::projections::Message) -> Option<&'s T> { <quire_events::projections::Message>::get::<T>(a0) }
fn f3438<'s>(a0: &'s quire_events::projections::Message) -> Option<(&'s str, &'s str)> { <quire_events::projections::Message>::source(a0) }
fn f3439() where quire_events::projections::Message: Clone + std::fmt::Debug {}
fn f3440() where quire_events::projections::Message: Send + Sync {}
use quire_events::projections::ProjectionNotification as _;
fn f3442(it: quire_events::projections::ProjectionNotification) { let _: &u64 = &it.no; }
fn f3443(it: quire_events::projections::ProjectionNotification) { let _: &String = &it.aggregate_id; }
fn f3444(it: quire_events::projections::ProjectionNotification) { let quire_events::projections::ProjectionNotification { no: _, aggregate_id: _ } = it; }
fn f3445() where quire_events::projections::ProjectionNotification: Clone + std::fmt::Debug + Default + PartialEq + Eq + serde::Serialize + serde::de::DeserializeOwned {}
fn f3446() where quire_events::projections::ProjectionNotification: Send + Sync {}
use quire_events::projections::random_uuid as _;
fn f3448() -> uuid::Uuid { quire_events::projections::random_uuid() }
use quire_events::projections::Constraint as _;
fn f3450(it: quire_events::projections::Constraint) { let _: &String = &it.field; }
fn f3451(it: quire_events::projections::Constraint) { let _: &quire_events::projections::Operator = &it.operator; }
fn f3452(it: quire_events::projections::Constraint) { let _: &serde_json::Value = &it.value; }
fn f3453(it: quire_events::projections::Constraint) { let quire_events::projections::Constraint { field: _, operator: _, value: _ } = it; }
fn f3454() where quire_events::projections::Constraint: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3455() where quire_events::projections::Constraint: Send + Sync {}
use quire_events::projections::Matcher as _;
fn f3457(a0: quire_events::projections::Matcher, a1: impl Into<String>, a2: quire_events::projections::Operator, a3: impl Into<serde_json::Value>) -> quire_events::projections::Matcher { <quire_events::projections::Matcher>::with(a0, a1, a2, a3) }
fn f3458<'s>(a0: &'s quire_events::projections::Matcher) -> &'s [quire_events::projections::Constraint] { <quire_events::projections::Matcher>::constraints(a0) }
fn f3459<'s>(a0: &'s quire_events::projections::Matcher) -> Result<(), quire_events::projections::Error> { <quire_events::projections::Matcher>::check(a0) }
fn f3460<'s>(a0: &'s quire_events::projections::Matcher, a1: &quire_events::projections::Metadata) -> bool { <quire_events::projections::Matcher>::matches(a0, a1) }
fn f3461() where quire_events::projections::Matcher: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3462() where quire_events::projections::Matcher: Send + Sync {}
use quire_events::projections::Metadata as _;
fn f3464<'s>(a0: &'s quire_events::projections::Metadata, a1: impl Into<String>, a2: impl Into<serde_json::Value>) -> quire_events::projections::Metadata { <quire_events::projections::Metadata>::with(a0, a1, a2) }
fn f3465<'s>(a0: &'s quire_events::projections::Metadata, a1: &str) -> &'s serde_json::Value { <quire_events::projections::Metadata>::value(a0, a1) }
fn f3466<'s>(a0: &'s quire_events::projections::Metadata) -> &'s serde_json::Map<String, serde_json::Value> { <quire_events::projections::Metadata>::as_map(a0) }
fn f3467() where quire_events::projections::Metadata: serde::Serialize {}
fn f3468() where quire_events::projections::Metadata: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3469() where quire_events::projections::Metadata: Send + Sync {}
use quire_events::projections::Operator as _;
fn f3471() { let _: quire_events::projections::Operator = quire_events::projections::Operator::Equals {  }; }
fn f3472() { let _: quire_events::projections::Operator = quire_events::projections::Operator::NotEquals {  }; }
fn f3473() { let _: quire_events::projections::Operator = quire_events::projections::Operator::GreaterThan {  }; }
fn f3474() { let _: quire_events::projections::Operator = quire_events::projections::Operator::GreaterThanEquals {  }; }
fn f3475() { let _: quire_events::projections::Operator = quire_events::projections::Operator::LowerThan {  }; }
fn f3476() { let _: quire_events::projections::Operator = quire_events::projections::Operator::LowerThanEquals {  }; }
fn f3477(it: quire_events::projections::Operator) { use quire_events::projections::Operator as E; match it { E::Equals { .. } | E::NotEquals { .. } | E::GreaterThan { .. } | E::GreaterThanEquals { .. } | E::LowerThan { .. } | E::LowerThanEquals { .. } => {} } }
fn f3478(a0: quire_events::projections::Operator) -> &'static str { <quire_events::projections::Operator>::sql(a0) }
fn f3479() where quire_events::projections::Operator: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3480() where quire_events::projections::Operator: Send + Sync {}
use quire_events::projections::DurableQueue as _;
fn f3482(a0: std::sync::Arc<dyn quire_events::persistence::DataStore>, a1: std::time::Duration) -> quire_events::projections::DurableQueue { <quire_events::projections::DurableQueue>::new(a0, a1) }
fn f3483() where quire_events::projections::DurableQueue: quire_events::projections::NotificationQueuer {}
fn f3484() where quire_events::projections::DurableQueue: Send + Sync {}
use quire_events::projections::Listener as _;
async fn f3486<'s, X: quire_events::projections::Listener>(a0: &'s X, a1: quire_events::projections::ProjectionTrigger) -> Result<(), quire_events::projections::Error> { <X as quire_events::projections::Listener>::listen(a0, a1).await }
struct f3487<X>(X); #[quire_events::async_trait] impl<X> quire_events::projections::Listener for f3487<X> where Self: Send + Sync { async fn listen (&self, trigger : quire_events::projections::ProjectionTrigger) -> Result<(), quire_events::projections::Error>  { panic!() } }
use quire_events::projections::NotificationQueue as _;
fn f3489(a0: usize, a1: std::time::Duration) -> quire_events::projections::NotificationQueue { <quire_events::projections::NotificationQueue>::new(a0, a1) }
fn f3490() where quire_events::projections::NotificationQueue: quire_events::projections::NotificationQueuer {}
fn f3491() where quire_events::projections::NotificationQueue: Send + Sync {}
use quire_events::projections::NotificationQueuer as _;
fn f3493<'s, X: quire_events::projections::NotificationQueuer>(a0: &'s X) { <X as quire_events::projections::NotificationQueuer>::open(a0) }
fn f3494<'s, X: quire_events::projections::NotificationQueuer>(a0: &'s X) { <X as quire_events::projections::NotificationQueuer>::close(a0) }
async fn f3495<'s, X: quire_events::projections::NotificationQueuer>(a0: &'s X) -> Result<bool, quire_events::projections::Error> { <X as quire_events::projections::NotificationQueuer>::is_empty(a0).await }
async fn f3496<'s, X: quire_events::projections::NotificationQueuer>(a0: &'s X) -> Result<Option<quire_events::projections::Queued>, quire_events::projections::Error> { <X as quire_events::projections::NotificationQueuer>::next(a0).await }
async fn f3497<'s, X: quire_events::projections::NotificationQueuer>(a0: &'s X, a1: quire_events::projections::Queued) -> Result<(), quire_events::projections::Error> { <X as quire_events::projections::NotificationQueuer>::done(a0, a1).await }
async fn f3498<'s, X: quire_events::projections::NotificationQueuer>(a0: &'s X, a1: quire_events::projections::ProjectionNotification) -> Result<(), quire_events::projections::Error> { <X as quire_events::projections::NotificationQueuer>::queue(a0, a1).await }
async fn f3499<'s, X: quire_events::projections::NotificationQueuer>(a0: &'s X, a1: quire_events::projections::ProjectionNotification) -> Result<(), quire_events::projections::Error> { <X as quire_events::projections::NotificationQueuer>::requeue(a0, a1).await }
struct f3500<X>(X); #[quire_events::async_trait] impl<X> quire_events::projections::NotificationQueuer for f3500<X> where Self: Send + Sync { fn open (&self)  { panic!() } fn close (&self)  { panic!() } async fn is_empty (&self) -> Result<bool, quire_events::projections::Error>  { panic!() } async fn next (&self) -> Result<Option<quire_events::projections::Queued>, quire_events::projections::Error>  { panic!() } async fn done (&self, queued : quire_events::projections::Queued) -> Result<(), quire_events::projections::Error>  { panic!() } async fn queue (&self, notification : quire_events::projections::ProjectionNotification) -> Result<(), quire_events::projections::Error>  { panic!() } async fn requeue (&self, notification : quire_events::projections::ProjectionNotification) -> Result<(), quire_events::projections::Error>  { panic!() } }
use quire_events::projections::ProcessHandler as _;
fn f3502(it: quire_events::projections::ProcessHandler) { let _: std::sync::Arc<dyn Fn (Option<quire_events::projections::ProjectionNotification>, quire_events::projections::ProjectionTrigger,) -> futures::future::BoxFuture<'static, Result<(), quire_events::projections::Error>> + Send + Sync,> = it; }
use quire_events::projections::ProjectionNotificationProcessor as _;
fn f3504(a0: usize, a1: std::sync::Arc<dyn quire_events::projections::NotificationQueuer>, a2: std::sync::Arc<dyn quire_events::projections::Metrics>) -> Result<quire_events::projections::ProjectionNotificationProcessor, quire_events::projections::Error> { <quire_events::projections::ProjectionNotificationProcessor>::new(a0, a1, a2) }
fn f3505<'s>(a0: &'s quire_events::projections::ProjectionNotificationProcessor, a1: quire_events::projections::ProcessHandler) -> quire_events::projections::Running { <quire_events::projections::ProjectionNotificationProcessor>::start(a0, a1) }
async fn f3506<'s>(a0: &'s quire_events::projections::ProjectionNotificationProcessor, a1: quire_events::projections::ProcessHandler, a2: Option<quire_events::projections::ProjectionNotification>) -> Result<(), quire_events::projections::Error> { <quire_events::projections::ProjectionNotificationProcessor>::execute(a0, a1, a2).await }
fn f3507() where quire_events::projections::ProjectionNotificationProcessor: Clone {}
fn f3508() where quire_events::projections::ProjectionNotificationProcessor: Send + Sync {}
use quire_events::projections::ProjectionTrigger as _;
fn f3510(it: quire_events::projections::ProjectionTrigger) { let _: std::sync::Arc<dyn Fn (Option<quire_events::projections::ProjectionNotification>) -> futures::future::BoxFuture<'static, Result<(), quire_events::projections::Error>> + Send + Sync,> = it; }
use quire_events::projections::Queued as _;
fn f3512(it: quire_events::projections::Queued) { let _: &quire_events::projections::ProjectionNotification = &it.notification; }
fn f3513(it: quire_events::projections::Queued) { let _: &std::time::Duration = &it.waited; }
fn f3514(it: quire_events::projections::Queued) { let _: &String = &it.id; }
fn f3515(it: quire_events::projections::Queued) { let quire_events::projections::Queued { notification: _, waited: _, id: _ } = it; }
fn f3516() where quire_events::projections::Queued: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3517() where quire_events::projections::Queued: Send + Sync {}
use quire_events::projections::Running as _;
fn f3519<'s>(a0: &'s quire_events::projections::Running) -> quire_events::projections::ProjectionTrigger { <quire_events::projections::Running>::trigger(a0) }
async fn f3520<'s>(a0: &'s mut quire_events::projections::Running) -> Result<(), quire_events::projections::Error> { <quire_events::projections::Running>::idle(a0).await }
async fn f3521<'s>(a0: &'s mut quire_events::projections::Running) -> quire_events::projections::Error { <quire_events::projections::Running>::failure(a0).await }
async fn f3522(a0: quire_events::projections::Running) { <quire_events::projections::Running>::stop(a0).await }
fn f3523() where quire_events::projections::Running: Drop {}
fn f3524() where quire_events::projections::Running: Send + Sync {}
use quire_events::projections::StreamListener as _;
fn f3526(a0: quire_events::projections::SqlEventStore, a1: &str) -> Result<quire_events::projections::StreamListener, quire_events::projections::Error> { <quire_events::projections::StreamListener>::watching(a0, a1) }
fn f3527(a0: quire_events::feed::SqlFeed) -> quire_events::projections::StreamListener { <quire_events::projections::StreamListener>::on(a0) }
fn f3528(a0: quire_events::projections::SqlEventStore, a1: &str, a2: std::time::Duration) -> Result<quire_events::projections::StreamListener, quire_events::projections::Error> { <quire_events::projections::StreamListener>::polling(a0, a1, a2) }
fn f3529() where quire_events::projections::StreamListener: quire_events::projections::Listener {}
fn f3530() where quire_events::projections::StreamListener: Clone {}
fn f3531() where quire_events::projections::StreamListener: Send + Sync {}
use quire_events::projections::AggregateProjector as _;
fn f3533<P: quire_events::projections::Projection>(a0: quire_events::projections::SqlEventStore, a1: &str, a2: P, a3: quire_events::projections::ProjectorOptions) -> Result<quire_events::projections::AggregateProjector<P>, quire_events::projections::Error> { <quire_events::projections::AggregateProjector<P>>::new(a0, a1, a2, a3) }
fn f3534<P: quire_events::projections::Projection>(a0: quire_events::feed::SqlFeed, a1: quire_events::payload::Registry, a2: &str, a3: P, a4: quire_events::projections::ProjectorOptions) -> Result<quire_events::projections::AggregateProjector<P>, quire_events::projections::Error> { <quire_events::projections::AggregateProjector<P>>::on(a0, a1, a2, a3, a4) }
fn f3535<P: quire_events::projections::Projection>(a0: quire_events::projections::AggregateProjector<P>, a1: u32) -> quire_events::projections::AggregateProjector<P> { <quire_events::projections::AggregateProjector<P>>::park_after(a0, a1) }
async fn f3536<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::AggregateProjector<P>, a1: &str) -> Result<(P::State, u64), quire_events::projections::Error> { <quire_events::projections::AggregateProjector<P>>::state_of(a0, a1).await }
async fn f3537<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::AggregateProjector<P>, a1: quire_events::projections::AggregateId) -> Result<(P::State, u64), quire_events::projections::Error> { <quire_events::projections::AggregateProjector<P>>::state(a0, a1).await }
async fn f3538<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::AggregateProjector<P>) -> Result<u64, quire_events::projections::Error> { <quire_events::projections::AggregateProjector<P>>::lag(a0).await }
async fn f3539<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::AggregateProjector<P>, a1: &tokio_util::sync::CancellationToken) -> Result<(), quire_events::projections::Error> { <quire_events::projections::AggregateProjector<P>>::run(a0, a1).await }
async fn f3540<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::AggregateProjector<P>, a1: &dyn quire_events::projections::Listener, a2: &tokio_util::sync::CancellationToken) -> Result<(), quire_events::projections::Error> { <quire_events::projections::AggregateProjector<P>>::run_and_listen(a0, a1, a2).await }
use quire_events::projections::EventStreamLoader as _;
fn f3542(it: quire_events::projections::EventStreamLoader) { let _: std::sync::Arc<dyn Fn (Option<&quire_events::projections::ProjectionNotification>, u64) -> futures::future::BoxFuture<'static, Result<quire_events::projections::EventStream, quire_events::projections::Error>> + Send + Sync,> = it; }
use quire_events::projections::ProjectionErrorAction as _;
fn f3544() { let _: quire_events::projections::ProjectionErrorAction = quire_events::projections::ProjectionErrorAction::Fail {  }; }
fn f3545() { let _: quire_events::projections::ProjectionErrorAction = quire_events::projections::ProjectionErrorAction::Retry {  }; }
fn f3546() { let _: quire_events::projections::ProjectionErrorAction = quire_events::projections::ProjectionErrorAction::IgnoreError {  }; }
fn f3547(it: quire_events::projections::ProjectionErrorAction) { use quire_events::projections::ProjectionErrorAction as E; match it { E::Fail { .. } | E::Retry { .. } | E::IgnoreError { .. } => {} } }
fn f3548() where quire_events::projections::ProjectionErrorAction: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3549() where quire_events::projections::ProjectionErrorAction: Send + Sync {}
use quire_events::projections::ProjectionErrorCallback as _;
fn f3551(it: quire_events::projections::ProjectionErrorCallback) { let _: std::sync::Arc<dyn Fn (&quire_events::BoxError, Option<&quire_events::projections::ProjectionNotification>) -> quire_events::projections::ProjectionErrorAction + Send + Sync,> = it; }
use quire_events::projections::ProjectionRawState as _;
fn f3553(it: quire_events::projections::ProjectionRawState) { let _: &u64 = &it.position; }
fn f3554(it: quire_events::projections::ProjectionRawState) { let _: &u64 = &it.scanned_to; }
fn f3555(it: quire_events::projections::ProjectionRawState) { let _: &Option<bytes::Bytes> = &it.state; }
fn f3556(it: quire_events::projections::ProjectionRawState) { let quire_events::projections::ProjectionRawState { position: _, scanned_to: _, state: _ } = it; }
fn f3557() where quire_events::projections::ProjectionRawState: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3558() where quire_events::projections::ProjectionRawState: Send + Sync {}
use quire_events::projections::ProjectorOptions as _;
fn f3560(it: quire_events::projections::ProjectorOptions) { let _: &quire_events::projections::ProjectionErrorCallback = &it.on_error; }
fn f3561(it: quire_events::projections::ProjectorOptions) { let _: &std::time::Duration = &it.retry_delay; }
fn f3562(it: quire_events::projections::ProjectorOptions) { let _: &bool = &it.lock_field; }
fn f3563(it: quire_events::projections::ProjectorOptions) { let _: &quire_events::lease::LeaseOptions = &it.lease; }
fn f3564(it: quire_events::projections::ProjectorOptions) { let _: &usize = &it.events_per_commit; }
fn f3565(it: quire_events::projections::ProjectorOptions) { let _: &Option<quire_events::projections::EventStreamLoader> = &it.loader; }
fn f3566(it: quire_events::projections::ProjectorOptions) { let _: &std::sync::Arc<dyn quire_events::projections::Metrics> = &it.metrics; }
fn f3567(it: quire_events::projections::ProjectorOptions) { let _: &usize = &it.workers; }
fn f3568(it: quire_events::projections::ProjectorOptions) { let _: &Option<std::sync::Arc<dyn quire_events::projections::NotificationQueuer>> = &it.queue; }
fn f3569(it: quire_events::projections::ProjectorOptions) { let quire_events::projections::ProjectorOptions { on_error: _, retry_delay: _, lock_field: _, lease: _, events_per_commit: _, loader: _, metrics: _, workers: _, queue: _ } = it; }
fn f3570() where quire_events::projections::ProjectorOptions: Default {}
fn f3571() where quire_events::projections::ProjectorOptions: Clone {}
fn f3572() where quire_events::projections::ProjectorOptions: Send + Sync {}
use quire_events::projections::ProjectorStorage as _;
fn f3574(a0: quire_events::projections::SqlEventStore, a1: &impl quire_events::projections::Projection, a2: Option<&str>, a3: &quire_events::projections::ProjectorOptions) -> Result<quire_events::projections::ProjectorStorage, quire_events::projections::Error> { <quire_events::projections::ProjectorStorage>::new(a0, a1, a2, a3) }
async fn f3575<'s>(a0: &'s quire_events::projections::ProjectorStorage) -> Result<(), quire_events::projections::Error> { <quire_events::projections::ProjectorStorage>::create_projection(a0).await }
async fn f3576<'s>(a0: &'s quire_events::projections::ProjectorStorage, a1: &str) -> Result<quire_events::projections::ProjectionRawState, quire_events::projections::Error> { <quire_events::projections::ProjectorStorage>::load_state(a0, a1).await }
async fn f3577<'s>(a0: &'s quire_events::projections::ProjectorStorage) -> Result<Vec<quire_events::projections::ProjectionNotification>, quire_events::projections::Error> { <quire_events::projections::ProjectorStorage>::load_out_of_sync(a0).await }
async fn f3578<'s>(a0: &'s quire_events::projections::ProjectorStorage, a1: Option<&quire_events::projections::ProjectionNotification>) -> Result<quire_events::projections::ProjectorTransaction<'s>, quire_events::projections::Error> { <quire_events::projections::ProjectorStorage>::acquire(a0, a1).await }
fn f3579() where quire_events::projections::ProjectorStorage: Send + Sync {}
use quire_events::projections::ProjectorTransaction as _;
async fn f3581<'o, 's>(a0: &'s mut quire_events::projections::ProjectorTransaction<'o>) -> Result<&'s quire_events::projections::ProjectionRawState, quire_events::projections::Error> { <quire_events::projections::ProjectorTransaction<'o>>::acquire_state(a0).await }
async fn f3582<'o, 's>(a0: &'s mut quire_events::projections::ProjectorTransaction<'o>, a1: quire_events::projections::ProjectionRawState, a2: Vec<quire_events::db::Statement>) -> Result<(), quire_events::projections::Error> { <quire_events::projections::ProjectorTransaction<'o>>::commit_state(a0, a1, a2).await }
async fn f3583<'o, 's>(a0: &'s mut quire_events::projections::ProjectorTransaction<'o>, a1: &str) -> Result<(), quire_events::projections::Error> { <quire_events::projections::ProjectorTransaction<'o>>::persist_failure(a0, a1).await }
async fn f3584<'o>(a0: quire_events::projections::ProjectorTransaction<'o>) -> Result<(), quire_events::projections::Error> { <quire_events::projections::ProjectorTransaction<'o>>::close(a0).await }
use quire_events::projections::StreamProjector as _;
fn f3586<P: quire_events::projections::Projection>(a0: quire_events::projections::SqlEventStore, a1: P, a2: quire_events::projections::ProjectorOptions) -> Result<quire_events::projections::StreamProjector<P>, quire_events::projections::Error> { <quire_events::projections::StreamProjector<P>>::new(a0, a1, a2) }
fn f3587<P: quire_events::projections::Projection>(a0: quire_events::feed::SqlFeed, a1: quire_events::payload::Registry, a2: P, a3: quire_events::projections::ProjectorOptions) -> Result<quire_events::projections::StreamProjector<P>, quire_events::projections::Error> { <quire_events::projections::StreamProjector<P>>::on(a0, a1, a2, a3) }
fn f3588<P: quire_events::projections::Projection>(a0: quire_events::projections::StreamProjector<P>, a1: u32) -> quire_events::projections::StreamProjector<P> { <quire_events::projections::StreamProjector<P>>::park_after(a0, a1) }
async fn f3589<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::StreamProjector<P>) -> Result<(P::State, u64), quire_events::projections::Error> { <quire_events::projections::StreamProjector<P>>::state(a0).await }
async fn f3590<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::StreamProjector<P>) -> Result<u64, quire_events::projections::Error> { <quire_events::projections::StreamProjector<P>>::lag(a0).await }
async fn f3591<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::StreamProjector<P>, a1: &tokio_util::sync::CancellationToken) -> Result<(), quire_events::projections::Error> { <quire_events::projections::StreamProjector<P>>::run(a0, a1).await }
async fn f3592<'s, P: quire_events::projections::Projection>(a0: &'s quire_events::projections::StreamProjector<P>, a1: &dyn quire_events::projections::Listener, a2: &tokio_util::sync::CancellationToken) -> Result<(), quire_events::projections::Error> { <quire_events::projections::StreamProjector<P>>::run_and_listen(a0, a1, a2).await }
use quire_events::projections::aggregate_projection_event_stream_loader as _;
fn f3594(a0: std::sync::Arc<dyn quire_events::projections::ReadOnlyEventStore>, a1: &str, a2: &str) -> quire_events::projections::EventStreamLoader { quire_events::projections::aggregate_projection_event_stream_loader(a0, a1, a2) }
use quire_events::projections::stream_projection_event_stream_loader as _;
fn f3596(a0: std::sync::Arc<dyn quire_events::projections::ReadOnlyEventStore>, a1: &str) -> quire_events::projections::EventStreamLoader { quire_events::projections::stream_projection_event_stream_loader(a0, a1) }
use quire_events::projections::Effects as _;
fn f3598(a0: u64) -> quire_events::projections::Effects { <quire_events::projections::Effects>::new(a0) }
fn f3599<'s>(a0: &'s mut quire_events::projections::Effects, a1: quire_events::db::Statement) { <quire_events::projections::Effects>::push(a0, a1) }
fn f3600<'s>(a0: &'s quire_events::projections::Effects) -> &'s [quire_events::db::Statement] { <quire_events::projections::Effects>::statements(a0) }
fn f3601<'s>(a0: &'s quire_events::projections::Effects) -> u64 { <quire_events::projections::Effects>::number(a0) }
fn f3602<'s>(a0: &'s quire_events::projections::Effects) -> u64 { <quire_events::projections::Effects>::generation(a0) }
fn f3603() where quire_events::projections::Effects: std::fmt::Debug + Default {}
fn f3604() where quire_events::projections::Effects: Send + Sync {}
use quire_events::projections::Projection as _;
fn f3606<'s, X: quire_events::projections::Projection>(a0: &'s X) -> &'s str { <X as quire_events::projections::Projection>::name(a0) }
fn f3607<'s, X: quire_events::projections::Projection>(a0: &'s X) -> &'s str { <X as quire_events::projections::Projection>::from_stream(a0) }
fn f3608<'s, X: quire_events::projections::Projection>(a0: &'s X) -> bool { <X as quire_events::projections::Projection>::can_rebuild(a0) }
fn f3609<'s, X: quire_events::projections::Projection>(a0: &'s X, a1: &mut quire_events::projections::Effects) { <X as quire_events::projections::Projection>::remove_generation(a0, a1) }
struct f3610<X>(X); impl<X> quire_events::projections::Projection for f3610<X> where Self: quire_events::projections::Query { fn name (&self) -> &str  { panic!() } fn from_stream (&self) -> &str  { panic!() } }
use quire_events::projections::ProjectionStateSerialization as _;
fn f3612<X: quire_events::projections::ProjectionStateSerialization>() -> X { <X as quire_events::projections::ProjectionStateSerialization>::init() }
fn f3613<X: quire_events::projections::ProjectionStateSerialization>(a0: &[u8]) -> Result<X, quire_events::BoxError> { <X as quire_events::projections::ProjectionStateSerialization>::decode_state(a0) }
fn f3614<'s, X: quire_events::projections::ProjectionStateSerialization>(a0: &'s X) -> Result<Vec<u8>, quire_events::BoxError> { <X as quire_events::projections::ProjectionStateSerialization>::encode_state(a0) }
struct f3615<X>(X); impl<X> quire_events::projections::ProjectionStateSerialization for f3615<X> where Self: Sized + Send + Sync { fn init () -> Self  { panic!() } fn decode_state (data : &[u8]) -> Result<Self, quire_events::BoxError>  { panic!() } fn encode_state (&self) -> Result<Vec<u8>, quire_events::BoxError>  { panic!() } }
use quire_events::projections::Query as _;
fn f3617<'s, X: quire_events::projections::Query>(a0: &'s X) -> &'s [&'s str] { <X as quire_events::projections::Query>::handled(a0) }
async fn f3618<'s, X: quire_events::projections::Query>(a0: &'s X, a1: &mut X::State, a2: &quire_events::projections::Message, a3: &mut quire_events::projections::Effects) -> Result<(), quire_events::BoxError> { <X as quire_events::projections::Query>::handle(a0, a1, a2, a3).await }
use quire_events::projections::QueryExecutor as _;
fn f3620<Q: quire_events::projections::Query>(a0: std::sync::Arc<dyn quire_events::projections::ReadOnlyEventStore>, a1: &str, a2: quire_events::payload::Registry, a3: Q) -> Result<quire_events::projections::QueryExecutor<Q>, quire_events::projections::Error> { <quire_events::projections::QueryExecutor<Q>>::new(a0, a1, a2, a3) }
async fn f3621<'s, Q: quire_events::projections::Query>(a0: &'s mut quire_events::projections::QueryExecutor<Q>) -> Result<&'s Q::State, quire_events::projections::Error> { <quire_events::projections::QueryExecutor<Q>>::run(a0).await }
fn f3622<'s, Q: quire_events::projections::Query>(a0: &'s mut quire_events::projections::QueryExecutor<Q>) { <quire_events::projections::QueryExecutor<Q>>::reset(a0) }
use quire_events::projections::ConjoinedEventStore as _;
fn f3624(a0: quire_events::projections::SqlEventStore) -> quire_events::projections::ConjoinedEventStore { <quire_events::projections::ConjoinedEventStore>::new(a0) }
fn f3625(a0: quire_events::projections::ConjoinedEventStore, a1: &str, a2: std::sync::Arc<dyn quire_events::projections::ConjoinedHandler>) -> Result<quire_events::projections::ConjoinedEventStore, quire_events::projections::Error> { <quire_events::projections::ConjoinedEventStore>::on(a0, a1, a2) }
fn f3626() where quire_events::projections::ConjoinedEventStore: quire_events::projections::ReadOnlyEventStore {}
fn f3627() where quire_events::projections::ConjoinedEventStore: quire_events::projections::EventStore {}
fn f3628() where quire_events::projections::ConjoinedEventStore: Clone {}
fn f3629() where quire_events::projections::ConjoinedEventStore: Send + Sync {}
use quire_events::projections::ConjoinedHandler as _;
async fn f3631<'s, X: quire_events::projections::ConjoinedHandler>(a0: &'s X, a1: &quire_events::projections::Message, a2: &mut quire_events::db::Tx) -> Result<(), quire_events::BoxError> { <X as quire_events::projections::ConjoinedHandler>::handle(a0, a1, a2).await }
struct f3632<X>(X); #[quire_events::async_trait] impl<X> quire_events::projections::ConjoinedHandler for f3632<X> where Self: Send + Sync { async fn handle (&self, message : &quire_events::projections::Message, tx : &mut quire_events::db::Tx) -> Result<(), quire_events::BoxError>  { panic!() } }
use quire_events::projections::EventStore as _;
async fn f3634<'s, X: quire_events::projections::EventStore>(a0: &'s X, a1: &str) -> Result<(), quire_events::projections::Error> { <X as quire_events::projections::EventStore>::create(a0, a1).await }
async fn f3635<'s, X: quire_events::projections::EventStore>(a0: &'s X, a1: &str, a2: &[quire_events::projections::Message]) -> Result<(), quire_events::projections::Error> { <X as quire_events::projections::EventStore>::append_to(a0, a1, a2).await }
async fn f3636<'s, X: quire_events::projections::EventStore>(a0: &'s X, a1: &str, a2: &[quire_events::projections::Message]) -> Result<(), quire_events::projections::Error> { <X as quire_events::projections::EventStore>::append_next(a0, a1, a2).await }
struct f3637<X>(X); #[quire_events::async_trait] impl<X> quire_events::projections::EventStore for f3637<X> where Self: quire_events::projections::ReadOnlyEventStore { async fn create (&self, stream : &str) -> Result<(), quire_events::projections::Error>  { panic!() } async fn append_to (&self, stream : &str, messages : &[quire_events::projections::Message]) -> Result<(), quire_events::projections::Error>  { panic!() } }
use quire_events::projections::EventStream as _;
fn f3639(it: quire_events::projections::EventStream) { let _: futures::stream::BoxStream<'static, Result<(quire_events::projections::Message, u64), quire_events::projections::Error>> = it; }
use quire_events::projections::MemoryEventStore as _;
fn f3641() where quire_events::projections::MemoryEventStore: quire_events::projections::ReadOnlyEventStore {}
fn f3642() where quire_events::projections::MemoryEventStore: quire_events::projections::EventStore {}
fn f3643() where quire_events::projections::MemoryEventStore: Default {}
fn f3644() where quire_events::projections::MemoryEventStore: Send + Sync {}
use quire_events::projections::MessageFactory as _;
fn f3646<'s, X: quire_events::projections::MessageFactory>(a0: &'s X, a1: &quire_events::payload::Registry, a2: quire_events::db::Row) -> Result<quire_events::projections::Message, quire_events::projections::Error> { <X as quire_events::projections::MessageFactory>::create_message(a0, a1, a2) }
struct f3647<X>(X); impl<X> quire_events::projections::MessageFactory for f3647<X> where Self: Sized {  }
use quire_events::projections::PersistenceStrategy as _;
fn f3649<'s, X: quire_events::projections::PersistenceStrategy>(a0: &'s X) -> bool { <X as quire_events::projections::PersistenceStrategy>::has_own_table(a0) }
fn f3650<'s, X: quire_events::projections::PersistenceStrategy>(a0: &'s X, a1: quire_events::db::Dialect, a2: &str, a3: i64) -> Vec<String> { <X as quire_events::projections::PersistenceStrategy>::create_schema(a0, a1, a2, a3) }
fn f3651<'s, X: quire_events::projections::PersistenceStrategy>(a0: &'s X, a1: &str) -> Result<String, quire_events::projections::Error> { <X as quire_events::projections::PersistenceStrategy>::generate_table_name(a0, a1) }
fn f3652<'s, X: quire_events::projections::PersistenceStrategy>(a0: &'s X) -> Vec<&'static str> { <X as quire_events::projections::PersistenceStrategy>::event_column_names(a0) }
fn f3653<'s, X: quire_events::projections::PersistenceStrategy>(a0: &'s X) -> Vec<&'static str> { <X as quire_events::projections::PersistenceStrategy>::insert_column_names(a0) }
fn f3654<'s, X: quire_events::projections::PersistenceStrategy>(a0: &'s X, a1: &quire_events::payload::Registry, a2: &quire_events::projections::Message) -> Result<Vec<quire_events::db::Value>, quire_events::projections::Error> { <X as quire_events::projections::PersistenceStrategy>::prepare_data(a0, a1, a2) }
fn f3655<'s, X: quire_events::projections::PersistenceStrategy>(a0: &'s X, a1: quire_events::db::Dialect, a2: &quire_events::projections::Matcher, a3: &mut quire_events::db::Statement) -> Vec<String> { <X as quire_events::projections::PersistenceStrategy>::prepare_search(a0, a1, a2, a3) }
struct f3656<X>(X); impl<X> quire_events::projections::PersistenceStrategy for f3656<X> where Self: quire_events::projections::MessageFactory + Send + Sync + 'static { fn has_own_table (&self) -> bool  { panic!() } fn create_schema (&self, dialect : quire_events::db::Dialect, table : &str, log_id : i64) -> Vec<String>  { panic!() } }
use quire_events::projections::ReadOnlyEventStore as _;
async fn f3658<'s, X: quire_events::projections::ReadOnlyEventStore>(a0: &'s X, a1: &str) -> Result<bool, quire_events::projections::Error> { <X as quire_events::projections::ReadOnlyEventStore>::has_stream(a0, a1).await }
async fn f3659<'s, X: quire_events::projections::ReadOnlyEventStore>(a0: &'s X, a1: &str, a2: u64, a3: Option<usize>, a4: &quire_events::projections::Matcher) -> Result<quire_events::projections::EventStream, quire_events::projections::Error> { <X as quire_events::projections::ReadOnlyEventStore>::load(a0, a1, a2, a3, a4).await }
struct f3660<X>(X); #[quire_events::async_trait] impl<X> quire_events::projections::ReadOnlyEventStore for f3660<X> where Self: Send + Sync { async fn has_stream (&self, stream : &str) -> Result<bool, quire_events::projections::Error>  { panic!() } async fn load (&self, stream : &str, from : u64, count : Option<usize>, matcher : &quire_events::projections::Matcher,) -> Result<quire_events::projections::EventStream, quire_events::projections::Error>  { panic!() } }
use quire_events::projections::SharedTable as _;
fn f3662(it: quire_events::projections::SharedTable) { let _: &bool = &it.views; }
fn f3663(it: quire_events::projections::SharedTable) { let quire_events::projections::SharedTable { views: _ } = it; }
fn f3664() where quire_events::projections::SharedTable: quire_events::projections::MessageFactory {}
fn f3665() where quire_events::projections::SharedTable: quire_events::projections::PersistenceStrategy {}
fn f3666() where quire_events::projections::SharedTable: Clone + Copy + std::fmt::Debug + Default {}
fn f3667() where quire_events::projections::SharedTable: Send + Sync {}
use quire_events::projections::SqlEventStore as _;
fn f3669(a0: std::sync::Arc<dyn quire_events::db::Database>, a1: quire_events::payload::Registry) -> quire_events::projections::SqlEventStore { <quire_events::projections::SqlEventStore>::new(a0, a1) }
fn f3670(a0: std::sync::Arc<dyn quire_events::db::Database>, a1: quire_events::payload::Registry, a2: impl quire_events::projections::PersistenceStrategy) -> quire_events::projections::SqlEventStore { <quire_events::projections::SqlEventStore>::with_strategy(a0, a1, a2) }
async fn f3671<'s>(a0: &'s quire_events::projections::SqlEventStore, a1: &str) -> Result<u64, quire_events::projections::Error> { <quire_events::projections::SqlEventStore>::last_number(a0, a1).await }
async fn f3672<'s>(a0: &'s quire_events::projections::SqlEventStore, a1: &str) -> Result<quire_events::feed::SqlFeed, quire_events::projections::Error> { <quire_events::projections::SqlEventStore>::feed(a0, a1).await }
async fn f3673<'s>(a0: &'s quire_events::projections::SqlEventStore, a1: &mut quire_events::db::Tx, a2: &str, a3: u64, a4: usize, a5: &quire_events::projections::Matcher) -> Result<Vec<(quire_events::projections::Message, u64)>, quire_events::projections::Error> { <quire_events::projections::SqlEventStore>::load_with(a0, a1, a2, a3, a4, a5).await }
fn f3674() where quire_events::projections::SqlEventStore: quire_events::projections::ReadOnlyEventStore {}
fn f3675() where quire_events::projections::SqlEventStore: quire_events::projections::EventStore {}
fn f3676() where quire_events::projections::SqlEventStore: Clone {}
fn f3677() where quire_events::projections::SqlEventStore: Send + Sync {}
use quire_events::projections::TablePerStream as _;
fn f3679() where quire_events::projections::TablePerStream: quire_events::projections::MessageFactory {}
fn f3680() where quire_events::projections::TablePerStream: quire_events::projections::PersistenceStrategy {}
fn f3681() where quire_events::projections::TablePerStream: Clone + Copy + std::fmt::Debug + Default {}
fn f3682() where quire_events::projections::TablePerStream: Send + Sync {}
use quire_events::projections::CancellationToken as _;
use quire_events::projections::Uuid as _;
use quire_events::schema::module as _;
fn f3686() -> quire_schema::Module { quire_events::schema::module() }
use quire_events::schema::create_schema as _;
async fn f3688(a0: &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError> { quire_events::schema::create_schema(a0).await }
use quire_events::schema::drop_schema as _;
async fn f3690(a0: &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError> { quire_events::schema::drop_schema(a0).await }
use quire_events::schema::check as _;
async fn f3692(a0: &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError> { quire_events::schema::check(a0).await }
use quire_events::snapshot::Aggregate as _;
fn f3694<'s, X: quire_events::snapshot::Aggregate>(a0: &'s mut X, a1: &quire_events::log::Event) -> Result<(), quire_events::BoxError> { <X as quire_events::snapshot::Aggregate>::apply(a0, a1) }
use quire_events::snapshot::Error as _;
fn f3696(a0: u64, a1: quire_events::BoxError) { let _: quire_events::snapshot::Error = quire_events::snapshot::Error::Apply { 0: a0, 1: a1 }; }
fn f3697(a0: serde_json::Error) { let _: quire_events::snapshot::Error = quire_events::snapshot::Error::Encode { 0: a0 }; }
fn f3698(a0: quire_events::log::Error) { let _: quire_events::snapshot::Error = quire_events::snapshot::Error::Log { 0: a0 }; }
fn f3699(it: quire_events::snapshot::Error) { use quire_events::snapshot::Error as E; match it { E::Apply { .. } | E::Encode { .. } | E::Log { .. } => {} } }
fn f3700() where quire_events::snapshot::Error: From<quire_events::db::DbError> {}
fn f3701() where quire_events::snapshot::Error: std::fmt::Debug + std::error::Error {}
fn f3702() where quire_events::snapshot::Error: Send + Sync {}
use quire_events::snapshot::Loaded as _;
fn f3704<A>(it: quire_events::snapshot::Loaded<A>) { let _: &A = &it.state; }
fn f3705<A>(it: quire_events::snapshot::Loaded<A>) { let _: &u64 = &it.version; }
fn f3706<A>(it: quire_events::snapshot::Loaded<A>) { let _: &u64 = &it.replayed; }
use quire_events::snapshot::load as _;
async fn f3708<A: quire_events::snapshot::Aggregate>(a0: &quire_events::log::Log, a1: &str) -> Result<quire_events::snapshot::Loaded<A>, quire_events::snapshot::Error> { quire_events::snapshot::load::<A>(a0, a1).await }
use quire_events::snapshot::save as _;
async fn f3710<A: quire_events::snapshot::Aggregate>(a0: &quire_events::log::Log, a1: &quire_events::snapshot::Loaded<A>) -> Result<(), quire_events::snapshot::Error> { quire_events::snapshot::save::<A>(a0, a1).await }
use quire_events::snapshot::forget as _;
async fn f3712<A: quire_events::snapshot::Aggregate>(a0: &quire_events::log::Log, a1: &str) -> Result<(), quire_events::snapshot::Error> { quire_events::snapshot::forget::<A>(a0, a1).await }
use quire_schema::nodes::OFFLINE_THRESHOLD as _;
fn f3714() { let _: &std::time::Duration = &quire_schema::nodes::OFFLINE_THRESHOLD; }
use quire_schema::nodes::SERVICES_OFFLINE_THRESHOLD as _;
fn f3716() { let _: &std::time::Duration = &quire_schema::nodes::SERVICES_OFFLINE_THRESHOLD; }
use quire_schema::nodes::NodeRow as _;
fn f3718(it: quire_schema::nodes::NodeRow) { let _: &u64 = &it.id; }
fn f3719(it: quire_schema::nodes::NodeRow) { let _: &String = &it.name; }
fn f3720(it: quire_schema::nodes::NodeRow) { let _: &String = &it.address; }
fn f3721(it: quire_schema::nodes::NodeRow) { let _: &quire_schema::Level = &it.level; }
fn f3722(it: quire_schema::nodes::NodeRow) { let _: &i64 = &it.heartbeat; }
fn f3723(it: quire_schema::nodes::NodeRow) { let _: &bool = &it.pending; }
fn f3724(it: quire_schema::nodes::NodeRow) { let quire_schema::nodes::NodeRow { id: _, name: _, address: _, level: _, heartbeat: _, pending: _ } = it; }
fn f3725<'s>(a0: &'s quire_schema::nodes::NodeRow, a1: i64, a2: std::time::Duration) -> bool { <quire_schema::nodes::NodeRow>::is_offline(a0, a1, a2) }
fn f3726() where quire_schema::nodes::NodeRow: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3727() where quire_schema::nodes::NodeRow: Send + Sync {}
use quire_schema::nodes::all as _;
async fn f3729(a0: &mut dyn quire_schema::Tx) -> Result<Vec<quire_schema::nodes::NodeRow>, quire_schema::Error> { quire_schema::nodes::all(a0).await }
use quire_schema::nodes::pending as _;
async fn f3731(a0: &mut dyn quire_schema::Tx) -> Result<Vec<quire_schema::nodes::NodeRow>, quire_schema::Error> { quire_schema::nodes::pending(a0).await }
use quire_schema::nodes::add as _;
async fn f3733(a0: &mut dyn quire_schema::Tx, a1: &str, a2: &str, a3: u64, a4: u64) -> Result<u64, quire_schema::Error> { quire_schema::nodes::add(a0, a1, a2, a3, a4).await }
use quire_schema::nodes::set_pending as _;
async fn f3735(a0: &mut dyn quire_schema::Tx, a1: u64, a2: bool) -> Result<(), quire_schema::Error> { quire_schema::nodes::set_pending(a0, a1, a2).await }
use quire_schema::nodes::update as _;
async fn f3737(a0: &mut dyn quire_schema::Tx, a1: u64, a2: &str, a3: &str) -> Result<(), quire_schema::Error> { quire_schema::nodes::update(a0, a1, a2, a3).await }
use quire_schema::nodes::remove as _;
async fn f3739(a0: &mut dyn quire_schema::Tx, a1: u64) -> Result<(), quire_schema::Error> { quire_schema::nodes::remove(a0, a1).await }
use quire_schema::nodes::by_id as _;
async fn f3741(a0: &mut dyn quire_schema::Tx, a1: u64) -> Result<quire_schema::nodes::NodeRow, quire_schema::Error> { quire_schema::nodes::by_id(a0, a1).await }
use quire_schema::nodes::by_name as _;
async fn f3743(a0: &mut dyn quire_schema::Tx, a1: &str) -> Result<quire_schema::nodes::NodeRow, quire_schema::Error> { quire_schema::nodes::by_name(a0, a1).await }
use quire_schema::nodes::by_address as _;
async fn f3745(a0: &mut dyn quire_schema::Tx, a1: &str) -> Result<quire_schema::nodes::NodeRow, quire_schema::Error> { quire_schema::nodes::by_address(a0, a1).await }
use quire_schema::nodes::pending_by_address as _;
async fn f3747(a0: &mut dyn quire_schema::Tx, a1: &str) -> Result<quire_schema::nodes::NodeRow, quire_schema::Error> { quire_schema::nodes::pending_by_address(a0, a1).await }
use quire_schema::nodes::rename as _;
async fn f3749(a0: &mut dyn quire_schema::Tx, a1: &str, a2: &str) -> Result<(), quire_schema::Error> { quire_schema::nodes::rename(a0, a1, a2).await }
use quire_schema::nodes::nodes_count as _;
async fn f3751(a0: &mut dyn quire_schema::Tx) -> Result<u64, quire_schema::Error> { quire_schema::nodes::nodes_count(a0).await }
use quire_schema::nodes::is_outdated as _;
async fn f3753(a0: &mut dyn quire_schema::Tx, a1: &str) -> Result<bool, quire_schema::Error> { quire_schema::nodes::is_outdated(a0, a1).await }
use quire_schema::nodes::heartbeat as _;
async fn f3755(a0: &mut dyn quire_schema::Tx, a1: &str, a2: i64) -> Result<(), quire_schema::Error> { quire_schema::nodes::heartbeat(a0, a1, a2).await }
use quire_schema::nodes::offline_threshold as _;
async fn f3757(a0: &mut dyn quire_schema::Tx) -> Result<std::time::Duration, quire_schema::Error> { quire_schema::nodes::offline_threshold(a0).await }
use quire_schema::nodes::services_offline_threshold as _;
async fn f3759(a0: &mut dyn quire_schema::Tx) -> Result<std::time::Duration, quire_schema::Error> { quire_schema::nodes::services_offline_threshold(a0).await }
use quire_store::log::repair as _;
use quire_store::log::forget_end as _;
fn f3762(a0: &dyn quire_disk::Disk) -> std::io::Result<()> { quire_store::log::forget_end(a0) }
use quire_store::log::Done as _;
fn f3764(it: quire_store::log::Done) { let _: Box<dyn FnOnce (std::io::Result<()>) + Send> = it; }
use quire_store::log::Entry as _;
fn f3766(it: quire_store::log::Entry) { let _: &quire_store::log::LogId = &it.id; }
fn f3767(it: quire_store::log::Entry) { let _: &quire_store::log::EntryKind = &it.kind; }
fn f3768(it: quire_store::log::Entry) { let _: &bytes::Bytes = &it.payload; }
fn f3769(it: quire_store::log::Entry) { let quire_store::log::Entry { id: _, kind: _, payload: _ } = it; }
fn f3770() where quire_store::log::Entry: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3771() where quire_store::log::Entry: Send + Sync {}
use quire_store::log::EntryKind as _;
fn f3773() { let _: quire_store::log::EntryKind = quire_store::log::EntryKind::Blank {  }; }
fn f3774() { let _: quire_store::log::EntryKind = quire_store::log::EntryKind::Command {  }; }
fn f3775() { let _: quire_store::log::EntryKind = quire_store::log::EntryKind::Membership {  }; }
fn f3776(it: quire_store::log::EntryKind) { use quire_store::log::EntryKind as E; match it { E::Blank { .. } | E::Command { .. } | E::Membership { .. } => {} } }
fn f3777() where quire_store::log::EntryKind: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3778() where quire_store::log::EntryKind: Send + Sync {}
use quire_store::log::LogError as _;
fn f3780(a0: u64, a1: u64, a2: u64, a3: u64) { let _: quire_store::log::LogError = quire_store::log::LogError::Damaged { first_index: a0, last_index: a1, segment: a2, offset: a3 }; }
fn f3781(a0: u64, a1: u64, a2: u64) { let _: quire_store::log::LogError = quire_store::log::LogError::EndLost { segment: a0, found: a1, bytes: a2 }; }
fn f3782(a0: u64, a1: u64) { let _: quire_store::log::LogError = quire_store::log::LogError::EndDamaged { segment: a0, offset: a1 }; }
fn f3783(a0: u64, a1: u32) { let _: quire_store::log::LogError = quire_store::log::LogError::Format { segment: a0, found: a1 }; }
fn f3784(a0: std::io::Error) { let _: quire_store::log::LogError = quire_store::log::LogError::Io { 0: a0 }; }
fn f3785(it: quire_store::log::LogError) { use quire_store::log::LogError as E; match it { E::Damaged { .. } | E::EndLost { .. } | E::EndDamaged { .. } | E::Format { .. } | E::Io { .. } => {} } }
fn f3786<'s>(a0: &'s quire_store::log::LogError) -> quire_base::Fate { <quire_store::log::LogError>::fate(a0) }
fn f3787() where quire_store::log::LogError: std::fmt::Debug + std::error::Error {}
fn f3788() where quire_store::log::LogError: Send + Sync {}
use quire_store::log::LogId as _;
fn f3790(it: quire_store::log::LogId) { let _: &u64 = &it.term; }
fn f3791(it: quire_store::log::LogId) { let _: &u64 = &it.index; }
fn f3792(it: quire_store::log::LogId) { let quire_store::log::LogId { term: _, index: _ } = it; }
fn f3793() where quire_store::log::LogId: Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f3794() where quire_store::log::LogId: Send + Sync {}
use quire_store::log::LogState as _;
fn f3796(it: quire_store::log::LogState) { let _: &Option<quire_store::log::LogId> = &it.purged; }
fn f3797(it: quire_store::log::LogState) { let _: &Option<quire_store::log::LogId> = &it.last; }
fn f3798(it: quire_store::log::LogState) { let _: &Option<quire_store::log::Vote> = &it.vote; }
fn f3799(it: quire_store::log::LogState) { let _: &Option<quire_store::log::LogId> = &it.committed; }
fn f3800(it: quire_store::log::LogState) { let quire_store::log::LogState { purged: _, last: _, vote: _, committed: _ } = it; }
fn f3801<'s>(a0: &'s quire_store::log::LogState) -> bool { <quire_store::log::LogState>::is_empty(a0) }
fn f3802<'s>(a0: &'s quire_store::log::LogState) -> Option<u64> { <quire_store::log::LogState>::next_index(a0) }
fn f3803() where quire_store::log::LogState: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3804() where quire_store::log::LogState: Send + Sync {}
use quire_store::log::Vote as _;
fn f3806(it: quire_store::log::Vote) { let _: &u64 = &it.term; }
fn f3807(it: quire_store::log::Vote) { let _: &u64 = &it.node; }
fn f3808(it: quire_store::log::Vote) { let _: &bool = &it.committed; }
fn f3809(it: quire_store::log::Vote) { let quire_store::log::Vote { term: _, node: _, committed: _ } = it; }
fn f3810() where quire_store::log::Vote: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3811() where quire_store::log::Vote: Send + Sync {}
use quire_store::log::ReadOnlyLog as _;
fn f3813(a0: &dyn quire_disk::Disk, a1: Option<quire_store::log::LogId>) -> Result<quire_store::log::ReadOnlyLog, quire_store::log::LogError> { <quire_store::log::ReadOnlyLog>::at(a0, a1) }
fn f3814<'s>(a0: &'s quire_store::log::ReadOnlyLog) -> quire_store::log::LogState { <quire_store::log::ReadOnlyLog>::state(a0) }
fn f3815<'s>(a0: &'s quire_store::log::ReadOnlyLog) -> Option<(u64, u64)> { <quire_store::log::ReadOnlyLog>::indices(a0) }
fn f3816<'s>(a0: &'s quire_store::log::ReadOnlyLog, a1: u64) -> std::io::Result<Option<quire_store::log::Entry>> { <quire_store::log::ReadOnlyLog>::entry(a0, a1) }
fn f3817() where quire_store::log::ReadOnlyLog: Send + Sync {}
use quire_store::log::newer_format as _;
fn f3819(a0: &dyn quire_disk::Disk) -> std::io::Result<Option<String>> { quire_store::log::newer_format(a0) }
use quire_store::log::Log as _;
fn f3821(a0: std::sync::Arc<dyn quire_disk::Disk>, a1: quire_base::Executor, a2: quire_store::log::LogOptions) -> Result<quire_store::log::Log, quire_store::log::LogError> { <quire_store::log::Log>::open(a0, a1, a2) }
fn f3822<'s>(a0: &'s quire_store::log::Log) -> quire_store::log::LogState { <quire_store::log::Log>::state(a0) }
fn f3823<'s>(a0: &'s quire_store::log::Log) -> Option<quire_store::log::LogId> { <quire_store::log::Log>::durable_last(a0) }
fn f3824<'s>(a0: &'s quire_store::log::Log) -> Option<std::io::Error> { <quire_store::log::Log>::ended(a0) }
fn f3825<'s>(a0: &'s quire_store::log::Log, a1: Vec<quire_store::log::Entry>, a2: quire_store::log::Done) { <quire_store::log::Log>::append(a0, a1, a2) }
fn f3826<'s>(a0: &'s quire_store::log::Log, a1: quire_store::log::Vote, a2: quire_store::log::Done) { <quire_store::log::Log>::save_vote(a0, a1, a2) }
fn f3827<'s>(a0: &'s quire_store::log::Log, a1: Option<quire_store::log::LogId>, a2: quire_store::log::Done) { <quire_store::log::Log>::truncate_after(a0, a1, a2) }
fn f3828<'s>(a0: &'s quire_store::log::Log, a1: quire_store::log::LogId, a2: quire_store::log::Done) { <quire_store::log::Log>::purge(a0, a1, a2) }
fn f3829<'s>(a0: &'s quire_store::log::Log, a1: Option<quire_store::log::LogId>) { <quire_store::log::Log>::save_committed(a0, a1) }
fn f3830<'s>(a0: &'s quire_store::log::Log, a1: u64, a2: u64, a3: usize) -> std::io::Result<Vec<quire_store::log::Entry>> { <quire_store::log::Log>::read(a0, a1, a2, a3) }
fn f3831<'s>(a0: &'s quire_store::log::Log, a1: u64, a2: u64, a3: usize) -> Option<Vec<quire_store::log::Entry>> { <quire_store::log::Log>::read_cached(a0, a1, a2, a3) }
fn f3832<'s>(a0: &'s quire_store::log::Log, a1: Option<u64>) { <quire_store::log::Log>::set_purge_limit(a0, a1) }
fn f3833<'s>(a0: &'s quire_store::log::Log, a1: u64) -> u64 { <quire_store::log::Log>::bytes_since(a0, a1) }
fn f3834<'s>(a0: &'s quire_store::log::Log) -> &'s quire_store::log::LogMetrics { <quire_store::log::Log>::metrics(a0) }
fn f3835<'s>(a0: &'s quire_store::log::Log) { <quire_store::log::Log>::stop(a0) }
fn f3836() where quire_store::log::Log: Clone {}
fn f3837() where quire_store::log::Log: Send + Sync {}
use quire_store::log::LogMetrics as _;
fn f3839(it: quire_store::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.groups; }
fn f3840(it: quire_store::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.records; }
fn f3841(it: quire_store::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.bytes; }
fn f3842(it: quire_store::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.group_records_max; }
fn f3843(it: quire_store::log::LogMetrics) { let _: &std::sync::atomic::AtomicU64 = &it.spare_failures; }
fn f3844(it: quire_store::log::LogMetrics) { let _: &std::sync::atomic::AtomicBool = &it.lacks_spare; }
fn f3845(it: quire_store::log::LogMetrics) { let _: &std::sync::OnceLock<(std::sync::Arc<dyn quire_base::Clock>, Box<dyn Fn (std::time::Duration) + Send + Sync>)> = &it.on_sync; }
fn f3846(it: quire_store::log::LogMetrics) { let quire_store::log::LogMetrics { groups: _, records: _, bytes: _, group_records_max: _, spare_failures: _, lacks_spare: _, on_sync: _ } = it; }
fn f3847() where quire_store::log::LogMetrics: Default {}
fn f3848() where quire_store::log::LogMetrics: Send + Sync {}
use quire_store::log::LogOptions as _;
fn f3850(it: quire_store::log::LogOptions) { let _: &u64 = &it.segment_bytes; }
fn f3851(it: quire_store::log::LogOptions) { let _: &usize = &it.cache_bytes_max; }
fn f3852(it: quire_store::log::LogOptions) { let _: &Option<quire_store::log::LogId> = &it.covered; }
fn f3853(it: quire_store::log::LogOptions) { let quire_store::log::LogOptions { segment_bytes: _, cache_bytes_max: _, covered: _ } = it; }
fn f3854() where quire_store::log::LogOptions: Default {}
fn f3855() where quire_store::log::LogOptions: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3856() where quire_store::log::LogOptions: Send + Sync {}
use quire_store::pages::Catalog as _;
fn f3858(a0: std::sync::Arc<dyn quire_disk::Disk>) -> Result<quire_store::pages::Catalog, quire_store::pages::PagesError> { <quire_store::pages::Catalog>::open(a0) }
fn f3859(a0: &dyn quire_disk::Disk) -> Result<(quire_store::pages::Applied, Vec<quire_store::pages::DatabaseDescription>), quire_store::pages::PagesError> { <quire_store::pages::Catalog>::recorded_on(a0) }
fn f3860<'s>(a0: &'s quire_store::pages::Catalog) -> quire_store::pages::Applied { <quire_store::pages::Catalog>::recorded(a0) }
fn f3861<'s>(a0: &'s quire_store::pages::Catalog) -> parking_lot::MutexGuard<'s, quire_store::pages::Applied> { <quire_store::pages::Catalog>::applied(a0) }
fn f3862<'s>(a0: &'s quire_store::pages::Catalog) -> Option<parking_lot::MutexGuard<'s, quire_store::pages::Applied>> { <quire_store::pages::Catalog>::try_applied(a0) }
fn f3863<'s>(a0: &'s quire_store::pages::Catalog) -> &'s quire_base::NodeEnd { <quire_store::pages::Catalog>::node_end(a0) }
fn f3864<'s>(a0: &'s quire_store::pages::Catalog, a1: quire_base::DatabaseId) -> Option<std::sync::Arc<quire_store::pages::Store>> { <quire_store::pages::Catalog>::by_id(a0, a1) }
fn f3865<'s>(a0: &'s quire_store::pages::Catalog, a1: &quire_base::DatabaseName) -> Option<std::sync::Arc<quire_store::pages::Store>> { <quire_store::pages::Catalog>::by_name(a0, a1) }
fn f3866<'s>(a0: &'s quire_store::pages::Catalog) -> Vec<std::sync::Arc<quire_store::pages::Store>> { <quire_store::pages::Catalog>::all(a0) }
fn f3867<'s>(a0: &'s quire_store::pages::Catalog) -> Vec<std::sync::Arc<quire_store::pages::Store>> { <quire_store::pages::Catalog>::hidden(a0) }
fn f3868<'s>(a0: &'s quire_store::pages::Catalog) -> usize { <quire_store::pages::Catalog>::count(a0) }
fn f3869<'s>(a0: &'s quire_store::pages::Catalog) -> Vec<std::sync::Arc<quire_store::pages::Store>> { <quire_store::pages::Catalog>::changed(a0) }
fn f3870<'s>(a0: &'s quire_store::pages::Catalog) -> bool { <quire_store::pages::Catalog>::has_files_to_remove(a0) }
fn f3871<'s>(a0: &'s quire_store::pages::Catalog) -> Vec<std::sync::Arc<quire_store::pages::Store>> { <quire_store::pages::Catalog>::take_outgoing(a0) }
fn f3872<'s>(a0: &'s quire_store::pages::Catalog, a1: quire_base::DatabaseId, a2: quire_base::DatabaseName, a3: usize) -> std::sync::Arc<quire_store::pages::Store> { <quire_store::pages::Catalog>::create(a0, a1, a2, a3) }
fn f3873<'s>(a0: &'s quire_store::pages::Catalog) -> (u64, u64) { <quire_store::pages::Catalog>::overlay_held(a0) }
fn f3874<'s>(a0: &'s quire_store::pages::Catalog) -> &'s std::sync::Arc<quire_disk::Room> { <quire_store::pages::Catalog>::room(a0) }
fn f3875<'s>(a0: &'s quire_store::pages::Catalog) -> std::io::Result<()> { <quire_store::pages::Catalog>::measure_free_space(a0) }
fn f3876<'s>(a0: &'s quire_store::pages::Catalog, a1: u64) { <quire_store::pages::Catalog>::discard_stages_before(a0, a1) }
fn f3877<'s>(a0: &'s quire_store::pages::Catalog) -> Result<quire_store::pages::Applied, quire_store::pages::PagesError> { <quire_store::pages::Catalog>::checkpoint(a0) }
fn f3878<'s>(a0: &'s quire_store::pages::Catalog, a1: &dyn Fn () -> std::io::Result<()>) -> Result<quire_store::pages::Applied, quire_store::pages::PagesError> { <quire_store::pages::Catalog>::checkpoint_after_log_sync(a0, a1) }
fn f3879<'s>(a0: &'s quire_store::pages::Catalog) -> Option<quire_store::log::LogId> { <quire_store::pages::Catalog>::last_change(a0) }
fn f3880<'s>(a0: &'s quire_store::pages::Catalog, a1: quire_store::log::LogId) -> bool { <quire_store::pages::Catalog>::includes(a0, a1) }
fn f3881<'s>(a0: &'s quire_store::pages::Catalog, a1: quire_store::log::LogId, a2: &quire_store::pages::Change) -> quire_store::pages::Changed { <quire_store::pages::Catalog>::change(a0, a1, a2) }
fn f3882<'s>(a0: &'s quire_store::pages::Catalog, a1: quire_store::pages::Ready, a2: impl FnOnce (quire_store::log::LogId) -> std::io::Result<()>) -> Result<Vec<std::sync::Arc<quire_store::pages::Store>>, quire_store::pages::PagesError> { <quire_store::pages::Catalog>::install(a0, a1, a2) }
fn f3883<'s>(a0: &'s quire_store::pages::Catalog, a1: &quire_store::pages::Store) -> Result<std::sync::Arc<quire_store::pages::Store>, quire_store::pages::PagesError> { <quire_store::pages::Catalog>::reopen(a0, a1) }
fn f3884<'s>(a0: &'s quire_store::pages::Catalog) -> Option<quire_store::log::LogId> { <quire_store::pages::Catalog>::installed_at_start(a0) }
fn f3885<'s>(a0: &'s quire_store::pages::Catalog) -> std::io::Result<()> { <quire_store::pages::Catalog>::forget_install(a0) }
fn f3886<'s>(a0: &'s quire_store::pages::Catalog, a1: Option<quire_base::DatabaseId>) -> Result<quire_store::pages::View, quire_store::pages::PagesError> { <quire_store::pages::Catalog>::view(a0, a1) }
fn f3887() where quire_store::pages::Catalog: Send + Sync {}
use quire_store::pages::PAGE_SIZE as _;
fn f3889() { let _: &usize = &quire_store::pages::PAGE_SIZE; }
use quire_store::pages::Change as _;
fn f3891(a0: Option<quire_base::DatabaseName>, a1: usize) { let _: quire_store::pages::Change = quire_store::pages::Change::Create { name: a0, page_size: a1 }; }
fn f3892(a0: quire_base::DatabaseId, a1: quire_base::DatabaseName, a2: quire_base::DatabaseName, a3: Option<quire_base::DatabaseId>) { let _: quire_store::pages::Change = quire_store::pages::Change::Rename { id: a0, from: a1, name: a2, replaces: a3 }; }
fn f3893(a0: quire_base::DatabaseId, a1: quire_base::DatabaseName) { let _: quire_store::pages::Change = quire_store::pages::Change::Drop { id: a0, name: a1 }; }
fn f3894(it: quire_store::pages::Change) { use quire_store::pages::Change as E; match it { E::Create { .. } | E::Rename { .. } | E::Drop { .. } => {} } }
fn f3895() where quire_store::pages::Change: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3896() where quire_store::pages::Change: Send + Sync {}
use quire_store::pages::Changed as _;
fn f3898() { let _: quire_store::pages::Changed = quire_store::pages::Changed::Done {  }; }
fn f3899(a0: quire_base::DatabaseId) { let _: quire_store::pages::Changed = quire_store::pages::Changed::NameTaken { 0: a0 }; }
fn f3900() { let _: quire_store::pages::Changed = quire_store::pages::Changed::Missing {  }; }
fn f3901(it: quire_store::pages::Changed) { use quire_store::pages::Changed as E; match it { E::Done { .. } | E::NameTaken { .. } | E::Missing { .. } => {} } }
fn f3902() where quire_store::pages::Changed: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3903() where quire_store::pages::Changed: Send + Sync {}
use quire_store::pages::Part as _;
fn f3905<'a>(it: quire_store::pages::Part<'a>) { let _: &quire_base::DatabaseId = &it.database; }
fn f3906<'a>(it: quire_store::pages::Part<'a>) { let _: &quire_base::DeltaId = &it.id; }
fn f3907<'a>(it: quire_store::pages::Part<'a>) { let _: &u32 = &it.number; }
fn f3908<'a>(it: quire_store::pages::Part<'a>) { let _: &bool = &it.last; }
fn f3909<'a>(it: quire_store::pages::Part<'a>) { let _: &&'a [u8] = &it.bytes; }
fn f3910<'a>(it: quire_store::pages::Part<'a>) { let quire_store::pages::Part { database: _, id: _, number: _, last: _, bytes: _ } = it; }
use quire_store::pages::Parts as _;
fn f3912<'s>(a0: &'s quire_store::pages::Parts) -> u32 { <quire_store::pages::Parts>::count(a0) }
fn f3913<'s>(a0: &'s quire_store::pages::Parts) -> &'s [u8] { <quire_store::pages::Parts>::header(a0) }
fn f3914<'s>(a0: &'s quire_store::pages::Parts, a1: u32) -> std::io::Result<Vec<u8>> { <quire_store::pages::Parts>::read(a0, a1) }
fn f3915() where quire_store::pages::Parts: Send + Sync {}
use quire_store::pages::Freeze as _;
fn f3917(a0: &std::sync::Arc<quire_store::pages::Store>, a1: u32) -> quire_store::pages::Freeze { <quire_store::pages::Freeze>::new(a0, a1) }
fn f3918<'s>(a0: &'s quire_store::pages::Freeze) -> u32 { <quire_store::pages::Freeze>::page_count(a0) }
fn f3919<'s>(a0: &'s quire_store::pages::Freeze) -> u64 { <quire_store::pages::Freeze>::bytes(a0) }
fn f3920<'s>(a0: &'s mut quire_store::pages::Freeze, a1: quire_store::pages::PageNo, a2: &[u8]) -> std::io::Result<()> { <quire_store::pages::Freeze>::write(a0, a1, a2) }
fn f3921<'s>(a0: &'s mut quire_store::pages::Freeze, a1: u32) { <quire_store::pages::Freeze>::truncate(a0, a1) }
fn f3922<'s>(a0: &'s mut quire_store::pages::Freeze) -> std::io::Result<()> { <quire_store::pages::Freeze>::take_page_count_from_header(a0) }
fn f3923() where quire_store::pages::Freeze: Send + Sync {}
use quire_store::pages::Frozen as _;
fn f3925<'s>(a0: &'s quire_store::pages::Frozen) -> quire_store::pages::Point { <quire_store::pages::Frozen>::point(a0) }
fn f3926() where quire_store::pages::Frozen: Send + Sync {}
use quire_store::pages::ChangedPage as _;
fn f3928<'a>(it: quire_store::pages::ChangedPage<'a>) { let _: &quire_store::pages::PageNo = &it.number; }
fn f3929<'a, 's>(a0: &'s quire_store::pages::ChangedPage<'a>) -> bool { <quire_store::pages::ChangedPage<'a>>::is_whole(a0) }
fn f3930<'a>(a0: &mut quire_base::codec::Reader<&'a [u8]>) -> Result<quire_store::pages::ChangedPage<'a>, quire_base::codec::Malformed> { <quire_store::pages::ChangedPage<'a>>::decode(a0) }
fn f3931<'a, 's>(a0: &'s quire_store::pages::ChangedPage<'a>, a1: &mut [u8]) -> Result<(), quire_base::codec::Malformed> { <quire_store::pages::ChangedPage<'a>>::patch(a0, a1) }
use quire_store::pages::DeltaHeader as _;
fn f3933(it: quire_store::pages::DeltaHeader) { let _: &quire_base::DatabaseId = &it.database; }
fn f3934(it: quire_store::pages::DeltaHeader) { let _: &quire_base::DeltaId = &it.id; }
fn f3935(it: quire_store::pages::DeltaHeader) { let _: &quire_base::DeltaId = &it.parent; }
fn f3936(it: quire_store::pages::DeltaHeader) { let _: &u64 = &it.base_version; }
fn f3937(it: quire_store::pages::DeltaHeader) { let _: &u32 = &it.page_count; }
fn f3938(it: quire_store::pages::DeltaHeader) { let _: &u128 = &it.digest_before; }
fn f3939(it: quire_store::pages::DeltaHeader) { let _: &u128 = &it.digest_after; }
fn f3940(it: quire_store::pages::DeltaHeader) { let _: &u32 = &it.changed_count; }
fn f3941(it: quire_store::pages::DeltaHeader) { let quire_store::pages::DeltaHeader { database: _, id: _, parent: _, base_version: _, page_count: _, digest_before: _, digest_after: _, changed_count: _ } = it; }
fn f3942() { let _: usize = <quire_store::pages::DeltaHeader>::BYTES; }
fn f3943<'s>(a0: &'s quire_store::pages::DeltaHeader, a1: &mut Vec<u8>) { <quire_store::pages::DeltaHeader>::encode(a0, a1) }
fn f3944(a0: &mut quire_base::codec::Reader<&[u8]>) -> Result<quire_store::pages::DeltaHeader, quire_base::codec::Malformed> { <quire_store::pages::DeltaHeader>::decode(a0) }
fn f3945() where quire_store::pages::DeltaHeader: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3946() where quire_store::pages::DeltaHeader: Send + Sync {}
use quire_store::pages::encode_changed as _;
fn f3948(a0: quire_store::pages::PageNo, a1: &[u8], a2: &[u8], a3: &mut Vec<u8>) -> bool { quire_store::pages::encode_changed(a0, a1, a2, a3) }
use quire_store::pages::encode_whole as _;
fn f3950(a0: quire_store::pages::PageNo, a1: &[u8], a2: &mut Vec<u8>) { quire_store::pages::encode_whole(a0, a1, a2) }
use quire_store::pages::PagesError as _;
fn f3952(a0: std::io::Error) { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::Io { 0: a0 }; }
fn f3953(a0: String, a1: String) { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::Damaged { database: a0, what: a1 }; }
fn f3954(a0: String) { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::Directory { 0: a0 }; }
fn f3955() { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::SnapshotTooOld {  }; }
fn f3956() { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::Rewound {  }; }
fn f3957() { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::NotLeader {  }; }
fn f3958() { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::Ended {  }; }
fn f3959(a0: &'static str) { let _: quire_store::pages::PagesError = quire_store::pages::PagesError::Refused { 0: a0 }; }
fn f3960(it: quire_store::pages::PagesError) { use quire_store::pages::PagesError as E; match it { E::Io { .. } | E::Damaged { .. } | E::Directory { .. } | E::SnapshotTooOld { .. } | E::Rewound { .. } | E::NotLeader { .. } | E::Ended { .. } | E::Refused { .. } => {} } }
fn f3961<'s>(a0: &'s quire_store::pages::PagesError) -> quire_base::Fate { <quire_store::pages::PagesError>::fate(a0) }
fn f3962() where quire_store::pages::PagesError: std::fmt::Debug + std::error::Error {}
fn f3963() where quire_store::pages::PagesError: Send + Sync {}
use quire_store::pages::Removal as _;
fn f3965() { let _: quire_store::pages::Removal = quire_store::pages::Removal::Dropped {  }; }
fn f3966() { let _: quire_store::pages::Removal = quire_store::pages::Removal::Replaced {  }; }
fn f3967(it: quire_store::pages::Removal) { use quire_store::pages::Removal as E; match it { E::Dropped { .. } | E::Replaced { .. } => {} } }
fn f3968() where quire_store::pages::Removal: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f3969() where quire_store::pages::Removal: Send + Sync {}
use quire_store::pages::newer_format as _;
fn f3971(a0: &dyn quire_disk::Disk) -> std::io::Result<Option<String>> { quire_store::pages::newer_format(a0) }
use quire_store::pages::PageNo as _;
fn f3973(it: quire_store::pages::PageNo) { let _: u32 = it; }
use quire_store::pages::is_page_size as _;
fn f3975(a0: usize) -> bool { quire_store::pages::is_page_size(a0) }
use quire_store::pages::lock_byte_page as _;
fn f3977(a0: usize) -> quire_store::pages::PageNo { quire_store::pages::lock_byte_page(a0) }
use quire_store::pages::page_hash as _;
fn f3979(a0: quire_store::pages::PageNo, a1: &[u8]) -> u128 { quire_store::pages::page_hash(a0, a1) }
use quire_store::pages::read_page_size as _;
fn f3981(a0: &mut quire_base::codec::Reader<&[u8]>) -> Result<usize, quire_base::codec::Malformed> { quire_store::pages::read_page_size(a0) }
use quire_store::pages::Applied as _;
fn f3983(it: quire_store::pages::Applied) { let _: &Option<quire_store::log::LogId> = &it.last; }
fn f3984(it: quire_store::pages::Applied) { let _: &Vec<u8> = &it.membership; }
fn f3985(it: quire_store::pages::Applied) { let quire_store::pages::Applied { last: _, membership: _ } = it; }
fn f3986() where quire_store::pages::Applied: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f3987() where quire_store::pages::Applied: Send + Sync {}
use quire_store::pages::DatabaseDescription as _;
fn f3989(it: quire_store::pages::DatabaseDescription) { let _: &quire_base::DatabaseId = &it.id; }
fn f3990(it: quire_store::pages::DatabaseDescription) { let _: &quire_base::DatabaseName = &it.name; }
fn f3991(it: quire_store::pages::DatabaseDescription) { let _: &usize = &it.page_size; }
fn f3992(it: quire_store::pages::DatabaseDescription) { let _: &quire_store::pages::Folded = &it.folded; }
fn f3993(it: quire_store::pages::DatabaseDescription) { let quire_store::pages::DatabaseDescription { id: _, name: _, page_size: _, folded: _ } = it; }
fn f3994<'s>(a0: &'s quire_store::pages::DatabaseDescription) -> Vec<u8> { <quire_store::pages::DatabaseDescription>::encode_name_and_position(a0) }
fn f3995(a0: quire_base::DatabaseId, a1: usize, a2: &mut quire_base::codec::Reader<&[u8]>) -> Result<quire_store::pages::DatabaseDescription, quire_base::codec::Malformed> { <quire_store::pages::DatabaseDescription>::read_name_and_position(a0, a1, a2) }
fn f3996() where quire_store::pages::DatabaseDescription: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f3997() where quire_store::pages::DatabaseDescription: Send + Sync {}
use quire_store::pages::Folded as _;
fn f3999(it: quire_store::pages::Folded) { let _: &quire_store::pages::Point = &it.point; }
fn f4000(it: quire_store::pages::Folded) { let _: &quire_store::pages::Place = &it.place; }
fn f4001(it: quire_store::pages::Folded) { let quire_store::pages::Folded { point: _, place: _ } = it; }
fn f4002() where quire_store::pages::Folded: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4003() where quire_store::pages::Folded: Send + Sync {}
use quire_store::pages::Place as _;
fn f4005(it: quire_store::pages::Place) { let _: &u64 = &it.index; }
fn f4006(it: quire_store::pages::Place) { let _: &u32 = &it.ordinal; }
fn f4007(it: quire_store::pages::Place) { let quire_store::pages::Place { index: _, ordinal: _ } = it; }
fn f4008() where quire_store::pages::Place: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord {}
fn f4009() where quire_store::pages::Place: Send + Sync {}
use quire_store::pages::Point as _;
fn f4011(it: quire_store::pages::Point) { let _: &u64 = &it.version; }
fn f4012(it: quire_store::pages::Point) { let _: &u32 = &it.page_count; }
fn f4013(it: quire_store::pages::Point) { let _: &u128 = &it.digest; }
fn f4014(it: quire_store::pages::Point) { let _: &quire_base::DeltaId = &it.delta; }
fn f4015(it: quire_store::pages::Point) { let quire_store::pages::Point { version: _, page_count: _, digest: _, delta: _ } = it; }
fn f4016() where quire_store::pages::Point: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f4017() where quire_store::pages::Point: Send + Sync {}
use quire_store::pages::put_name as _;
fn f4019(a0: &mut Vec<u8>, a1: &quire_base::DatabaseName) { quire_store::pages::put_name(a0, a1) }
use quire_store::pages::read_name as _;
fn f4021(a0: &mut quire_base::codec::Reader<&[u8]>) -> Result<quire_base::DatabaseName, quire_base::codec::Malformed> { quire_store::pages::read_name(a0) }
use quire_store::pages::Snapshot as _;
fn f4023<'s>(a0: &'s quire_store::pages::Snapshot) -> quire_store::pages::Point { <quire_store::pages::Snapshot>::point(a0) }
fn f4024<'s>(a0: &'s quire_store::pages::Snapshot) -> u64 { <quire_store::pages::Snapshot>::epoch(a0) }
fn f4025<'s>(a0: &'s quire_store::pages::Snapshot) -> &'s std::sync::Arc<quire_store::pages::Store> { <quire_store::pages::Snapshot>::store(a0) }
fn f4026<'s>(a0: &'s quire_store::pages::Snapshot, a1: quire_store::pages::PageNo, a2: usize, a3: &mut [u8]) -> Result<bool, quire_store::pages::PagesError> { <quire_store::pages::Snapshot>::read(a0, a1, a2, a3) }
fn f4027<'s>(a0: &'s quire_store::pages::Snapshot, a1: quire_store::pages::PageNo, a2: u32) -> Result<Vec<u8>, quire_store::pages::PagesError> { <quire_store::pages::Snapshot>::read_pages(a0, a1, a2) }
fn f4028<'s>(a0: &'s quire_store::pages::Snapshot, a1: u64) -> Option<Vec<quire_store::pages::PageNo>> { <quire_store::pages::Snapshot>::changed_since(a0, a1) }
fn f4029<'s>(a0: &'s quire_store::pages::Snapshot) -> bool { <quire_store::pages::Snapshot>::is_head(a0) }
fn f4030<'s>(a0: &'s quire_store::pages::Snapshot, a1: quire_store::pages::PageNo) -> Result<u128, quire_store::pages::PagesError> { <quire_store::pages::Snapshot>::hash(a0, a1) }
fn f4031<'s>(a0: &'s quire_store::pages::Snapshot) -> Result<(), quire_store::pages::PagesError> { <quire_store::pages::Snapshot>::check(a0) }
fn f4032() where quire_store::pages::Snapshot: Drop {}
fn f4033() where quire_store::pages::Snapshot: Send + Sync {}
use quire_store::pages::ApplyOutcome as _;
fn f4035() { let _: quire_store::pages::ApplyOutcome = quire_store::pages::ApplyOutcome::Applied {  }; }
fn f4036() { let _: quire_store::pages::ApplyOutcome = quire_store::pages::ApplyOutcome::Staged {  }; }
fn f4037() { let _: quire_store::pages::ApplyOutcome = quire_store::pages::ApplyOutcome::Refused {  }; }
fn f4038() { let _: quire_store::pages::ApplyOutcome = quire_store::pages::ApplyOutcome::Skipped {  }; }
fn f4039(it: quire_store::pages::ApplyOutcome) { use quire_store::pages::ApplyOutcome as E; match it { E::Applied { .. } | E::Staged { .. } | E::Refused { .. } | E::Skipped { .. } => {} } }
fn f4040() where quire_store::pages::ApplyOutcome: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4041() where quire_store::pages::ApplyOutcome: Send + Sync {}
use quire_store::pages::Outgoing as _;
fn f4043(it: quire_store::pages::Outgoing) { let _: &quire_base::DeltaId = &it.id; }
fn f4044(it: quire_store::pages::Outgoing) { let _: &bytes::Bytes = &it.bytes; }
fn f4045(it: quire_store::pages::Outgoing) { let _: &Option<(std::sync::Arc<quire_store::pages::Parts>, u32)> = &it.part; }
fn f4046(it: quire_store::pages::Outgoing) { let quire_store::pages::Outgoing { id: _, bytes: _, part: _ } = it; }
fn f4047() where quire_store::pages::Outgoing: Clone {}
fn f4048() where quire_store::pages::Outgoing: Send + Sync {}
use quire_store::pages::Resolution as _;
fn f4050() { let _: quire_store::pages::Resolution = quire_store::pages::Resolution::Applied {  }; }
fn f4051(a0: bool) { let _: quire_store::pages::Resolution = quire_store::pages::Resolution::Dropped { proposed: a0 }; }
fn f4052(it: quire_store::pages::Resolution) { use quire_store::pages::Resolution as E; match it { E::Applied { .. } | E::Dropped { .. } => {} } }
fn f4053() where quire_store::pages::Resolution: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4054() where quire_store::pages::Resolution: Send + Sync {}
use quire_store::pages::Store as _;
fn f4056<'s>(a0: &'s quire_store::pages::Store, a1: &quire_store::pages::DeltaHeader, a2: &[u8], a3: quire_store::pages::Place) -> Result<quire_store::pages::ApplyOutcome, quire_store::pages::PagesError> { <quire_store::pages::Store>::apply(a0, a1, a2, a3) }
fn f4057<'s>(a0: &'s quire_store::pages::Store, a1: &quire_store::pages::DeltaHeader, a2: &[u8], a3: quire_store::pages::Place) -> Result<quire_store::pages::ApplyOutcome, quire_store::pages::PagesError> { <quire_store::pages::Store>::catch_up(a0, a1, a2, a3) }
fn f4058<'s>(a0: &'s quire_store::pages::Store, a1: &[quire_store::pages::DeltaHeader], a2: u64) -> bool { <quire_store::pages::Store>::advance_own_at_once(a0, a1, a2) }
fn f4059<'s>(a0: &'s quire_store::pages::Store, a1: &quire_store::pages::Part<'_>, a2: quire_store::pages::Place, a3: &quire_store::pages::Applied) -> Result<quire_store::pages::ApplyOutcome, quire_store::pages::PagesError> { <quire_store::pages::Store>::apply_part(a0, a1, a2, a3) }
fn f4060<'s>(a0: &'s quire_store::pages::Store, a1: &quire_store::pages::Part<'_>, a2: quire_store::pages::Place, a3: &quire_store::pages::Applied) -> Result<quire_store::pages::ApplyOutcome, quire_store::pages::PagesError> { <quire_store::pages::Store>::catch_up_part(a0, a1, a2, a3) }
fn f4061<'s>(a0: &'s quire_store::pages::Store) -> Option<(quire_base::DeltaId, quire_store::pages::Applied)> { <quire_store::pages::Store>::stage(a0) }
fn f4062<'s>(a0: &'s quire_store::pages::Store, a1: u64) { <quire_store::pages::Store>::discard_stage_before(a0, a1) }
fn f4063<'s>(a0: &'s quire_store::pages::Store, a1: quire_base::DeltaId) { <quire_store::pages::Store>::discard_stage_of(a0, a1) }
fn f4064<'s>(a0: &'s quire_store::pages::Store, a1: &quire_store::pages::Snapshot, a2: &quire_store::pages::Freeze) -> Result<Option<quire_store::pages::Frozen>, quire_store::pages::PagesError> { <quire_store::pages::Store>::freeze(a0, a1, a2) }
fn f4065<'s>(a0: &'s quire_store::pages::Store) -> Option<String> { <quire_store::pages::Store>::damage(a0) }
fn f4066<'s>(a0: &'s quire_store::pages::Store, a1: String) -> quire_store::pages::PagesError { <quire_store::pages::Store>::set_damaged(a0, a1) }
fn f4067<'s>(a0: &'s quire_store::pages::Store) { <quire_store::pages::Store>::note_doubt(a0) }
fn f4068<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::take_doubt(a0) }
fn f4069<'s>(a0: &'s quire_store::pages::Store) { <quire_store::pages::Store>::serve_undamaged_pages(a0) }
fn f4070<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::is_partial(a0) }
fn f4071<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::awaits_catching_up(a0) }
fn f4072<'s>(a0: &'s quire_store::pages::Store) { <quire_store::pages::Store>::finish_catching_up(a0) }
fn f4073<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::is_retired(a0) }
fn f4074<'s>(a0: &'s quire_store::pages::Store) -> quire_base::DatabaseName { <quire_store::pages::Store>::name(a0) }
fn f4075<'s>(a0: &'s quire_store::pages::Store) -> u64 { <quire_store::pages::Store>::names_lost(a0) }
fn f4076<'s>(a0: &'s quire_store::pages::Store) -> Option<quire_store::pages::Removal> { <quire_store::pages::Store>::removal(a0) }
fn f4077<'s>(a0: &'s std::sync::Arc<quire_store::pages::Store>) -> Result<quire_store::pages::Snapshot, quire_store::pages::PagesError> { <quire_store::pages::Store>::snapshot_applied(a0) }
fn f4078<'s>(a0: &'s std::sync::Arc<quire_store::pages::Store>) -> Result<quire_store::pages::Snapshot, quire_store::pages::PagesError> { <quire_store::pages::Store>::snapshot_head(a0) }
fn f4079<'s>(a0: &'s std::sync::Arc<quire_store::pages::Store>) -> Result<quire_store::pages::Point, quire_store::pages::PagesError> { <quire_store::pages::Store>::verify(a0) }
fn f4080<'s>(a0: &'s quire_store::pages::Store, a1: u64, a2: u128) -> bool { <quire_store::pages::Store>::had(a0, a1, a2) }
fn f4081<'s>(a0: &'s quire_store::pages::Store, a1: u64, a2: u64) -> bool { <quire_store::pages::Store>::stands(a0, a1, a2) }
fn f4082(a0: std::sync::Arc<dyn quire_disk::Disk>, a1: quire_base::DatabaseId, a2: quire_base::DatabaseName, a3: usize, a4: quire_store::pages::Point, a5: quire_store::pages::Place) -> std::sync::Arc<quire_store::pages::Store> { <quire_store::pages::Store>::open(a0, a1, a2, a3, a4, a5) }
fn f4083<'s>(a0: &'s quire_store::pages::Store) -> quire_base::DatabaseId { <quire_store::pages::Store>::id(a0) }
fn f4084<'s>(a0: &'s quire_store::pages::Store) -> usize { <quire_store::pages::Store>::page_size(a0) }
fn f4085<'s>(a0: &'s quire_store::pages::Store) -> quire_store::pages::Point { <quire_store::pages::Store>::applied(a0) }
fn f4086<'s>(a0: &'s quire_store::pages::Store) -> quire_store::pages::Point { <quire_store::pages::Store>::head(a0) }
fn f4087<'s>(a0: &'s quire_store::pages::Store) -> quire_store::pages::Place { <quire_store::pages::Store>::place(a0) }
fn f4088<'s>(a0: &'s quire_store::pages::Store) -> u64 { <quire_store::pages::Store>::epoch(a0) }
fn f4089<'s>(a0: &'s quire_store::pages::Store) -> (usize, usize) { <quire_store::pages::Store>::run_ahead(a0) }
fn f4090<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::is_checkpoint_blocked(a0) }
fn f4091<'s>(a0: &'s quire_store::pages::Store) -> usize { <quire_store::pages::Store>::node_run_ahead_bytes(a0) }
fn f4092<'s>(a0: &'s quire_store::pages::Store) -> u64 { <quire_store::pages::Store>::overlay_bytes(a0) }
fn f4093<'s>(a0: &'s quire_store::pages::Store) -> (u64, u64) { <quire_store::pages::Store>::overlay_held(a0) }
fn f4094<'s>(a0: &'s quire_store::pages::Store) -> (u64, u64) { <quire_store::pages::Store>::overlay_foldable(a0) }
fn f4095<'s>(a0: &'s quire_store::pages::Store) -> &'s quire_base::NodeEnd { <quire_store::pages::Store>::node_end(a0) }
fn f4096<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::is_dirty(a0) }
fn f4097<'s>(a0: &'s quire_store::pages::Store) -> quire_store::pages::DatabaseDescription { <quire_store::pages::Store>::described(a0) }
fn f4098<'s>(a0: &'s quire_store::pages::Store, a1: u64) -> u64 { <quire_store::pages::Store>::open_slot(a0, a1) }
fn f4099<'s>(a0: &'s quire_store::pages::Store) { <quire_store::pages::Store>::close_slot(a0) }
fn f4100<'s>(a0: &'s quire_store::pages::Store) { <quire_store::pages::Store>::rewind(a0) }
fn f4101<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::may_be_ahead(a0) }
fn f4102<'s>(a0: &'s quire_store::pages::Store, a1: &[quire_base::DeltaId]) { <quire_store::pages::Store>::rewind_not_appended(a0, a1) }
fn f4103<'s>(a0: &'s quire_store::pages::Store, a1: quire_base::DeltaId) -> bool { <quire_store::pages::Store>::is_pending(a0, a1) }
fn f4104<'s>(a0: &'s quire_store::pages::Store) -> Option<u64> { <quire_store::pages::Store>::open_term(a0) }
fn f4105<'s>(a0: &'s quire_store::pages::Store, a1: u64) -> bool { <quire_store::pages::Store>::open_new(a0, a1) }
fn f4106<'s>(a0: &'s std::sync::Arc<quire_store::pages::Store>, a1: quire_store::pages::Frozen) -> (quire_store::pages::Snapshot, quire_store::pages::Waiting) { <quire_store::pages::Store>::publish(a0, a1) }
fn f4107<'s>(a0: &'s quire_store::pages::Store) -> Option<quire_store::pages::Outgoing> { <quire_store::pages::Store>::take_outgoing(a0) }
fn f4108<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::has_outgoing(a0) }
fn f4109<'s>(a0: &'s quire_store::pages::Store) -> bool { <quire_store::pages::Store>::next_is_part(a0) }
fn f4110<'s>(a0: &'s quire_store::pages::Store, a1: u64, a2: u64) -> quire_store::pages::Waiting { <quire_store::pages::Store>::wait_applied(a0, a1, a2) }
fn f4111<'s>(a0: &'s quire_store::pages::Store) { <quire_store::pages::Store>::note_outgoing(a0) }
fn f4112<'s>(a0: &'s quire_store::pages::Store) -> u64 { <quire_store::pages::Store>::progress(a0) }
fn f4113<'s>(a0: &'s quire_store::pages::Store, a1: quire_store::pages::PageNo, a2: u32) -> Result<Vec<u128>, quire_store::pages::PagesError> { <quire_store::pages::Store>::base_hashes(a0, a1, a2) }
fn f4114<'s>(a0: &'s quire_store::pages::Store) -> Result<bool, quire_store::pages::PagesError> { <quire_store::pages::Store>::remake_hashes(a0) }
fn f4115<'s>(a0: &'s quire_store::pages::Store, a1: quire_store::pages::PageNo, a2: u128, a3: &mut [u8]) -> Result<bool, quire_store::pages::PagesError> { <quire_store::pages::Store>::page_with_hash(a0, a1, a2, a3) }
fn f4116() where quire_store::pages::Store: Send + Sync {}
use quire_store::pages::Waiting as _;
fn f4118(a0: quire_store::pages::Resolution) { let _: quire_store::pages::Waiting = quire_store::pages::Waiting::Now { 0: a0 }; }
fn f4119(a0: futures::channel::oneshot::Receiver<quire_store::pages::Resolution>) { let _: quire_store::pages::Waiting = quire_store::pages::Waiting::Later { 0: a0 }; }
fn f4120(it: quire_store::pages::Waiting) { use quire_store::pages::Waiting as E; match it { E::Now { .. } | E::Later { .. } => {} } }
async fn f4121(a0: quire_store::pages::Waiting) -> quire_store::pages::Resolution { <quire_store::pages::Waiting>::resolved(a0).await }
fn f4122() where quire_store::pages::Waiting: Send + Sync {}
use quire_store::pages::Incoming as _;
fn f4124(a0: &quire_store::pages::Catalog, a1: quire_store::pages::Scope, a2: Vec<quire_store::pages::DatabaseDescription>) -> Result<quire_store::pages::Incoming, quire_store::pages::PagesError> { <quire_store::pages::Incoming>::begin(a0, a1, a2) }
fn f4125<'s>(a0: &'s mut quire_store::pages::Incoming, a1: quire_base::DatabaseId, a2: quire_store::pages::PageNo, a3: &[u128]) -> Result<Vec<quire_store::pages::PageNo>, quire_store::pages::PagesError> { <quire_store::pages::Incoming>::missing(a0, a1, a2, a3) }
fn f4126<'s>(a0: &'s mut quire_store::pages::Incoming, a1: quire_base::DatabaseId, a2: quire_store::pages::PageNo, a3: &[u8]) -> Result<(), quire_store::pages::PagesError> { <quire_store::pages::Incoming>::receive(a0, a1, a2, a3) }
fn f4127(a0: quire_store::pages::Incoming) -> Result<quire_store::pages::Ready, quire_store::pages::PagesError> { <quire_store::pages::Incoming>::finish(a0) }
fn f4128() where quire_store::pages::Incoming: Send + Sync {}
use quire_store::pages::Ready as _;
fn f4130() where quire_store::pages::Ready: Send + Sync {}
use quire_store::pages::Scope as _;
fn f4132(a0: quire_store::pages::Applied, a1: Option<quire_store::log::LogId>) { let _: quire_store::pages::Scope = quire_store::pages::Scope::Whole { applied: a0, last_change: a1 }; }
fn f4133() { let _: quire_store::pages::Scope = quire_store::pages::Scope::Part {  }; }
fn f4134(it: quire_store::pages::Scope) { use quire_store::pages::Scope as E; match it { E::Whole { .. } | E::Part { .. } => {} } }
fn f4135() where quire_store::pages::Scope: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f4136() where quire_store::pages::Scope: Send + Sync {}
use quire_store::pages::View as _;
fn f4138<'s>(a0: &'s quire_store::pages::View) -> &'s quire_store::pages::Applied { <quire_store::pages::View>::applied(a0) }
fn f4139<'s>(a0: &'s quire_store::pages::View) -> Option<quire_store::log::LogId> { <quire_store::pages::View>::last_change(a0) }
fn f4140<'s>(a0: &'s quire_store::pages::View) -> &'s [quire_store::pages::ViewedDatabase] { <quire_store::pages::View>::databases(a0) }
fn f4141<'s>(a0: &'s quire_store::pages::View, a1: quire_base::DatabaseId) -> Option<&'s quire_store::pages::ViewedDatabase> { <quire_store::pages::View>::by_id(a0, a1) }
fn f4142() where quire_store::pages::View: Send + Sync {}
use quire_store::pages::ViewedDatabase as _;
fn f4144<'s>(a0: &'s quire_store::pages::ViewedDatabase) -> &'s quire_store::pages::DatabaseDescription { <quire_store::pages::ViewedDatabase>::described(a0) }
fn f4145<'s>(a0: &'s quire_store::pages::ViewedDatabase, a1: quire_store::pages::PageNo, a2: u32) -> Result<Vec<u128>, quire_store::pages::PagesError> { <quire_store::pages::ViewedDatabase>::hashes(a0, a1, a2) }
fn f4146<'s>(a0: &'s quire_store::pages::ViewedDatabase, a1: quire_store::pages::PageNo, a2: u32, a3: &mut Vec<u8>) -> Result<(), quire_store::pages::PagesError> { <quire_store::pages::ViewedDatabase>::read(a0, a1, a2, a3) }
fn f4147() where quire_store::pages::ViewedDatabase: Send + Sync {}
use quire::access::Access as _;
fn f4149() where quire::access::Access: Send + Sync {}
use quire::backup::archive as _;
use quire::backup::BackupReader as _;
use quire::backup::Header as _;
use quire::backup::MAGIC as _;
use quire::backup::Place as _;
use quire::backup::write as _;
use quire::cli::main as _;
fn f4157() -> std::process::ExitCode { quire::cli::main() }
use quire::cli::ask as _;
use quire::member::session as _;
use quire::member::ImportTarget as _;
fn f4161(it: quire::member::ImportTarget) { let _: &quire_base::DatabaseName = &it.name; }
fn f4162(it: quire::member::ImportTarget) { let _: &usize = &it.page_size; }
fn f4163(it: quire::member::ImportTarget) { let _: &quire_store::pages::PageNo = &it.pages; }
fn f4164(it: quire::member::ImportTarget) { let _: &bool = &it.replace; }
fn f4165(it: quire::member::ImportTarget) { let _: &bool = &it.check; }
fn f4166(it: quire::member::ImportTarget) { let quire::member::ImportTarget { name: _, page_size: _, pages: _, replace: _, check: _ } = it; }
fn f4167() where quire::member::ImportTarget: Clone + std::fmt::Debug {}
fn f4168() where quire::member::ImportTarget: Send + Sync {}
use quire::member::Member as _;
fn f4170(a0: quire::member::MemberParts) -> std::sync::Arc<quire::member::Member> { <quire::member::Member>::start(a0) }
async fn f4171<'s>(a0: &'s quire::member::Member) { <quire::member::Member>::stop(a0).await }
async fn f4172<'s>(a0: &'s quire::member::Member) -> String { <quire::member::Member>::wait_fatal(a0).await }
async fn f4173<'s>(a0: &'s quire::member::Member, a1: std::sync::Arc<quire_store::pages::Store>) { <quire::member::Member>::verify(a0, a1).await }
fn f4174<'s>(a0: &'s quire::member::Member) -> quire_base::NodeId { <quire::member::Member>::id(a0) }
fn f4175<'s>(a0: &'s quire::member::Member) -> &'s quire_base::Env { <quire::member::Member>::env(a0) }
fn f4176<'s>(a0: &'s quire::member::Member) -> &'s quire::member::MemberOptions { <quire::member::Member>::options(a0) }
fn f4178<'s>(a0: &'s quire::member::Member) -> &'s quire::raft::Core { <quire::member::Member>::core(a0) }
fn f4179<'s>(a0: &'s quire::member::Member) -> &'s std::sync::Arc<quire_store::pages::Catalog> { <quire::member::Member>::catalog(a0) }
fn f4180<'s>(a0: &'s quire::member::Member) -> &'s std::sync::Arc<quire_base::Memory> { <quire::member::Member>::memory(a0) }
fn f4181() where quire::member::Member: Send + Sync {}
use quire::member::MemberParts as _;
fn f4183(it: quire::member::MemberParts) { let _: &quire_base::NodeId = &it.id; }
fn f4184(it: quire::member::MemberParts) { let _: &quire_base::Env = &it.env; }
fn f4185(it: quire::member::MemberParts) { let _: &quire::raft::Core = &it.core; }
fn f4186(it: quire::member::MemberParts) { let _: &quire_store::log::Log = &it.log; }
fn f4187(it: quire::member::MemberParts) { let _: &std::sync::Arc<quire_store::pages::Catalog> = &it.catalog; }
fn f4188(it: quire::member::MemberParts) { let _: &std::sync::Arc<quire::sqlite::TempSpace> = &it.space; }
fn f4189(it: quire::member::MemberParts) { let _: &std::sync::Arc<quire_base::Memory> = &it.memory; }
fn f4190(it: quire::member::MemberParts) { let _: &quire::member::MemberOptions = &it.options; }
fn f4191(it: quire::member::MemberParts) { let _: &std::sync::Arc<tokio::sync::Notify> = &it.disturbed; }
fn f4192(it: quire::member::MemberParts) { let _: &quire_base::Worker = &it.apply; }
fn f4193(it: quire::member::MemberParts) { let _: &tokio::runtime::Handle = &it.clients; }
fn f4194(it: quire::member::MemberParts) { let quire::member::MemberParts { id: _, env: _, core: _, log: _, network: _, catalog: _, space: _, memory: _, options: _, disturbed: _, apply: _, lease: _, clients: _ } = it; }
fn f4195() where quire::member::MemberParts: Send + Sync {}
use quire::member::Failure as _;
fn f4197(a0: quire::sqlite::SqlError) { let _: quire::member::Failure = quire::member::Failure::Sql { 0: a0 }; }
fn f4198() { let _: quire::member::Failure = quire::member::Failure::NotLeader {  }; }
fn f4199() { let _: quire::member::Failure = quire::member::Failure::LeadershipLost {  }; }
fn f4200(a0: String) { let _: quire::member::Failure = quire::member::Failure::TransactionEnded { 0: a0 }; }
fn f4201() { let _: quire::member::Failure = quire::member::Failure::Busy {  }; }
fn f4202(a0: String) { let _: quire::member::Failure = quire::member::Failure::Refused { 0: a0 }; }
fn f4203(a0: quire_base::DatabaseName) { let _: quire::member::Failure = quire::member::Failure::NoDatabase { 0: a0 }; }
fn f4204(a0: String) { let _: quire::member::Failure = quire::member::Failure::Departed { 0: a0 }; }
fn f4205(a0: usize) { let _: quire::member::Failure = quire::member::Failure::TooManyDatabases { 0: a0 }; }
fn f4206() { let _: quire::member::Failure = quire::member::Failure::BindParameters {  }; }
fn f4207() { let _: quire::member::Failure = quire::member::Failure::NonemptyTail {  }; }
fn f4208() { let _: quire::member::Failure = quire::member::Failure::EmptyStatement {  }; }
fn f4209() { let _: quire::member::Failure = quire::member::Failure::Interrupted {  }; }
fn f4210(a0: &'static str) { let _: quire::member::Failure = quire::member::Failure::Once { 0: a0 }; }
fn f4211(a0: i64, a1: u64, a2: Vec<u8>) { let _: quire::member::Failure = quire::member::Failure::AlreadyExecuted { last_insert_rowid: a0, changes: a1, outcome: a2 }; }
fn f4212(a0: String) { let _: quire::member::Failure = quire::member::Failure::Damaged { 0: a0 }; }
fn f4213(a0: String) { let _: quire::member::Failure = quire::member::Failure::Stopped { 0: a0 }; }
fn f4214(it: quire::member::Failure) { use quire::member::Failure as E; match it { E::Sql { .. } | E::NotLeader { .. } | E::LeadershipLost { .. } | E::TransactionEnded { .. } | E::Busy { .. } | E::Refused { .. } | E::NoDatabase { .. } | E::Departed { .. } | E::TooManyDatabases { .. } | E::BindParameters { .. } | E::NonemptyTail { .. } | E::EmptyStatement { .. } | E::Interrupted { .. } | E::Once { .. } | E::AlreadyExecuted { .. } | E::Damaged { .. } | E::Stopped { .. } => {} } }
fn f4215<'s>(a0: &'s quire::member::Failure) -> quire_base::Fate { <quire::member::Failure>::fate(a0) }
fn f4216() where quire::member::Failure: From<quire::sqlite::SqlError> {}
fn f4217() where quire::member::Failure: From<quire_store::pages::PagesError> {}
fn f4218() where quire::member::Failure: std::fmt::Debug + std::error::Error {}
fn f4219() where quire::member::Failure: Send + Sync {}
use quire::member::Leadership as _;
fn f4221(it: quire::member::Leadership) { let _: &Option<(quire_base::NodeId, String)> = &it.leader; }
fn f4222(it: quire::member::Leadership) { let _: &Option<u64> = &it.open_term; }
fn f4223(it: quire::member::Leadership) { let _: &Vec<quire_base::MemberInfo> = &it.members; }
fn f4224(it: quire::member::Leadership) { let quire::member::Leadership { leader: _, open_term: _, members: _ } = it; }
fn f4225() where quire::member::Leadership: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f4226() where quire::member::Leadership: Send + Sync {}
use quire::member::MemberOptions as _;
fn f4228(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.busy_timeout; }
fn f4229(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.idle_writer_max; }
fn f4230(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.transaction_max; }
fn f4231(it: quire::member::MemberOptions) { let _: &Option<std::time::Duration> = &it.statement_max; }
fn f4232(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.import_idle_max; }
fn f4233(it: quire::member::MemberOptions) { let _: &usize = &it.databases_max; }
fn f4234(it: quire::member::MemberOptions) { let _: &usize = &it.run_ahead_transactions_max; }
fn f4235(it: quire::member::MemberOptions) { let _: &usize = &it.run_ahead_bytes_max; }
fn f4236(it: quire::member::MemberOptions) { let _: &u64 = &it.transaction_bytes_max; }
fn f4237(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.lease; }
fn f4238(it: quire::member::MemberOptions) { let _: &std::time::Duration = &it.commit_timeout; }
fn f4239(it: quire::member::MemberOptions) { let _: &quire::member::RoleOptions = &it.roles; }
fn f4240(it: quire::member::MemberOptions) { let _: &u64 = &it.failure_domain; }
fn f4241(it: quire::member::MemberOptions) { let _: &u64 = &it.weight; }
fn f4242(it: quire::member::MemberOptions) { let quire::member::MemberOptions { busy_timeout: _, idle_writer_max: _, transaction_max: _, statement_max: _, import_idle_max: _, databases_max: _, run_ahead_transactions_max: _, run_ahead_bytes_max: _, transaction_bytes_max: _, lease: _, commit_timeout: _, roles: _, failure_domain: _, weight: _ } = it; }
fn f4243() where quire::member::MemberOptions: Clone + std::fmt::Debug {}
fn f4244() where quire::member::MemberOptions: Send + Sync {}
use quire::member::RoleOptions as _;
fn f4246(it: quire::member::RoleOptions) { let _: &bool = &it.automatic; }
fn f4247(it: quire::member::RoleOptions) { let _: &std::time::Duration = &it.offline_after; }
fn f4248(it: quire::member::RoleOptions) { let quire::member::RoleOptions { automatic: _, targets: _, offline_after: _ } = it; }
fn f4249() where quire::member::RoleOptions: Clone + std::fmt::Debug {}
fn f4250() where quire::member::RoleOptions: Send + Sync {}
use quire::member::Session as _;
async fn f4252<'s, S: quire::sqlite::RowSink + Send + 'static>(a0: &'s mut quire::member::Session, a1: Vec<quire::sqlite::BatchStatement>, a2: &quire::sqlite::Cancel, a3: S) -> Result<quire::member::session::Answer<S>, quire::member::Failure> { <quire::member::Session>::batch::<S>(a0, a1, a2, a3).await }
fn f4253<'s>(a0: &'s mut quire::member::Session) { <quire::member::Session>::demand_rollback(a0) }
fn f4254<'s>(a0: &'s quire::member::Session) -> bool { <quire::member::Session>::is_plain(a0) }
fn f4255<'s, T>(a0: &'s quire::member::Session, a1: &Result<T, quire::member::Failure>) -> bool { <quire::member::Session>::met_replacement::<T>(a0, a1) }
async fn f4256<'s>(a0: &'s mut quire::member::Session, a1: &str) -> Result<(quire::sqlite::connection::Described, usize), quire::member::Failure> { <quire::member::Session>::describe(a0, a1).await }
async fn f4257<'s, S: quire::sqlite::RowSink + Send + 'static>(a0: &'s mut quire::member::Session, a1: &str, a2: S) -> Result<(quire::sqlite::connection::Described, S), quire::member::Failure> { <quire::member::Session>::describe_columns::<S>(a0, a1, a2).await }
fn f4258<'s>(a0: &'s mut quire::member::Session, a1: quire_base::RequestId, a2: std::time::Duration) { <quire::member::Session>::set_request(a0, a1, a2) }
fn f4259<'s>(a0: &'s mut quire::member::Session, a1: quire_base::RequestId, a2: std::time::Duration, a3: Option<i64>) { <quire::member::Session>::set_request_after(a0, a1, a2, a3) }
fn f4260<'s>(a0: &'s mut quire::member::Session, a1: &[u8]) -> Result<(), quire::member::Failure> { <quire::member::Session>::set_outcome(a0, a1) }
fn f4261<'s>(a0: &'s mut quire::member::Session, a1: std::sync::Arc<quire_base::memory::Account>) { <quire::member::Session>::set_account(a0, a1) }
fn f4262<'s>(a0: &'s mut quire::member::Session, a1: quire_base::Permission) { <quire::member::Session>::set_permission(a0, a1) }
fn f4263<'s>(a0: &'s quire::member::Session) -> bool { <quire::member::Session>::client_has_transaction(a0) }
fn f4264<'s>(a0: &'s quire::member::Session) -> &'s quire_base::DatabaseName { <quire::member::Session>::name(a0) }
fn f4265<'s>(a0: &'s quire::member::Session) -> quire_base::DatabaseId { <quire::member::Session>::database_id(a0) }
fn f4266<'s>(a0: &'s mut quire::member::Session, a1: u64) { <quire::member::Session>::set_number(a0, a1) }
fn f4267<'s>(a0: &'s mut quire::member::Session, a1: impl Into<quire_base::Freshness>) { <quire::member::Session>::set_level(a0, a1) }
fn f4268<'s>(a0: &'s quire::member::Session) -> bool { <quire::member::Session>::in_transaction(a0) }
fn f4269<'s>(a0: &'s quire::member::Session) -> bool { <quire::member::Session>::holds_write_slot(a0) }
fn f4270<'s>(a0: &'s quire::member::Session, a1: &str) -> bool { <quire::member::Session>::may_repeat(a0, a1) }
fn f4271<'s>(a0: &'s quire::member::Session) -> bool { <quire::member::Session>::has_lost_state(a0) }
fn f4272<'s>(a0: &'s mut quire::member::Session) -> bool { <quire::member::Session>::exempt_transaction(a0) }
async fn f4273<'s>(a0: &'s mut quire::member::Session, a1: std::time::Duration) { <quire::member::Session>::blocks_others_too_long(a0, a1).await }
fn f4274<'s>(a0: &'s quire::member::Session) -> bool { <quire::member::Session>::is_overdue(a0) }
fn f4275<'s>(a0: &'s quire::member::Session) -> std::time::Duration { <quire::member::Session>::waited(a0) }
fn f4276<'s>(a0: &'s mut quire::member::Session, a1: &str) -> bool { <quire::member::Session>::expire(a0, a1) }
fn f4277<'s>(a0: &'s mut quire::member::Session, a1: &str) -> bool { <quire::member::Session>::explain_interrupt(a0, a1) }
async fn f4278<'s>(a0: &'s mut quire::member::Session, a1: &str, a2: Vec<quire_client::Value>, a3: &quire::sqlite::Cancel) -> Result<quire::sqlite::Ran, quire::member::Failure> { <quire::member::Session>::exec(a0, a1, a2, a3).await }
async fn f4279<'s, S: quire::sqlite::RowSink + Send + 'static>(a0: &'s mut quire::member::Session, a1: &str, a2: Vec<quire_client::Value>, a3: &quire::sqlite::Cancel, a4: S) -> Result<quire::member::session::Answer<S>, quire::member::Failure> { <quire::member::Session>::query::<S>(a0, a1, a2, a3, a4).await }
async fn f4280<'s, S: quire::sqlite::RowSink + Send + 'static>(a0: &'s mut quire::member::Session, a1: &quire::sqlite::Cancel, a2: S) -> Result<quire::member::session::Answer<S>, quire::member::Failure> { <quire::member::Session>::next_rows::<S>(a0, a1, a2).await }
use quire::node::hosted as _;
use quire::node::security as _;
use quire::node::config as _;
use quire::node::Surroundings as _;
fn f4286(it: quire::node::Surroundings) { let _: &quire::server::Listener = &it.listener; }
fn f4287(it: quire::node::Surroundings) { let _: &std::sync::Arc<dyn quire_client::Dial> = &it.dialer; }
fn f4288(it: quire::node::Surroundings) { let _: &std::sync::Arc<dyn quire_disk::Disk> = &it.disk; }
fn f4289(it: quire::node::Surroundings) { let _: &quire_base::Env = &it.env; }
fn f4290(it: quire::node::Surroundings) { let quire::node::Surroundings { listener: _, dialer: _, disk: _, env: _ } = it; }
fn f4291() where quire::node::Surroundings: Send + Sync {}
use quire::node::Node as _;
async fn f4293(a0: quire_config::Config) -> Result<quire::node::Node, quire::node::NodeError> { <quire::node::Node>::start(a0).await }
async fn f4294(a0: quire_config::Config, a1: quire::node::Surroundings) -> Result<quire::node::Node, quire::node::NodeError> { <quire::node::Node>::start_on(a0, a1).await }
fn f4295<'s>(a0: &'s quire::node::Node) -> &'s str { <quire::node::Node>::address(a0) }
fn f4296<'s>(a0: &'s quire::node::Node, a1: quire_client::Options) -> quire_client::Client { <quire::node::Node>::client(a0, a1) }
fn f4297<'s>(a0: &'s quire::node::Node) -> &'s std::sync::Arc<quire::member::Member> { <quire::node::Node>::member(a0) }
fn f4298<'s>(a0: &'s quire::node::Node, a1: Option<u64>) { <quire::node::Node>::set_disk_budget(a0, a1) }
fn f4299<'s>(a0: &'s quire::node::Node) { <quire::node::Node>::reload_tls(a0) }
async fn f4300(a0: quire::node::Node) { <quire::node::Node>::stop(a0).await }
async fn f4301(a0: quire::node::Node) { <quire::node::Node>::stop_with_cluster(a0).await }
async fn f4302<'s>(a0: &'s quire::node::Node) { <quire::node::Node>::hand_over(a0).await }
fn f4303<'s>(a0: &'s quire::node::Node) -> Option<tokio::sync::watch::Receiver<quire_schema::Gate>> { <quire::node::Node>::gate(a0) }
async fn f4304<'s>(a0: &'s quire::node::Node) -> String { <quire::node::Node>::wait_gate_failed(a0).await }
async fn f4305<'s>(a0: &'s quire::node::Node) -> String { <quire::node::Node>::wait_fatal(a0).await }
fn f4306() where quire::node::Node: Send + Sync {}
use quire::node::NodeError as _;
fn f4308(a0: String) { let _: quire::node::NodeError = quire::node::NodeError::Configuration { 0: a0 }; }
fn f4309(a0: String) { let _: quire::node::NodeError = quire::node::NodeError::Failed { 0: a0 }; }
fn f4310(it: quire::node::NodeError) { use quire::node::NodeError as E; match it { E::Configuration { .. } | E::Failed { .. } => {} } }
fn f4311<'s>(a0: &'s quire::node::NodeError) -> bool { <quire::node::NodeError>::is_configuration(a0) }
fn f4312() where quire::node::NodeError: std::fmt::Debug + std::error::Error {}
fn f4313() where quire::node::NodeError: Send + Sync {}
use quire::node::on_this_machine as _;
use quire::node::Config as _;
use quire::node::ConfigError as _;
use quire::node::EXTENSIONS as _;
use quire::node::MODULE as _;
use quire::node::read_extensions as _;
use quire::node::offline as _;
use quire::node::salvage as _;
use quire::raft::machine as _;
use quire::raft::promises as _;
use quire::raft::runtime as _;
use quire::raft::ChangeFailure as _;
fn f4326() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::NotLeader {  }; }
fn f4327() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::LeadershipLost {  }; }
fn f4328() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::InProgress {  }; }
fn f4329() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::RoleNotValid {  }; }
fn f4330() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::NotFound {  }; }
fn f4331() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::IdNotValid {  }; }
fn f4332() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::IdInUse {  }; }
fn f4333() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::AddressInUse {  }; }
fn f4334(a0: quire_base::NodeId) { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::LastVoter { 0: a0 }; }
fn f4335() { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::TransferFailed {  }; }
fn f4336(a0: quire_base::NodeId, a1: &'static str) { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::NotCaughtUp { 0: a0, 1: a1 }; }
fn f4337(a0: quire_base::NodeId) { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::SuccessorNotReady { 0: a0 }; }
fn f4338(a0: String) { let _: quire::raft::ChangeFailure = quire::raft::ChangeFailure::Refused { 0: a0 }; }
fn f4339(it: quire::raft::ChangeFailure) { use quire::raft::ChangeFailure as E; match it { E::NotLeader { .. } | E::LeadershipLost { .. } | E::InProgress { .. } | E::RoleNotValid { .. } | E::NotFound { .. } | E::IdNotValid { .. } | E::IdInUse { .. } | E::AddressInUse { .. } | E::LastVoter { .. } | E::TransferFailed { .. } | E::NotCaughtUp { .. } | E::SuccessorNotReady { .. } | E::Refused { .. } => {} } }
fn f4340(a0: quire::raft::messages::PeerRefusal) -> quire::raft::ChangeFailure { <quire::raft::ChangeFailure>::from_refusal(a0) }
fn f4341<'s>(a0: &'s quire::raft::ChangeFailure) -> bool { <quire::raft::ChangeFailure>::is_temporary(a0) }
fn f4342<'s>(a0: &'s quire::raft::ChangeFailure) -> quire_base::Fate { <quire::raft::ChangeFailure>::fate(a0) }
fn f4343() where quire::raft::ChangeFailure: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f4344() where quire::raft::ChangeFailure: Send + Sync {}
use quire::raft::ChangeTurn as _;
fn f4346() { let _: quire::raft::ChangeTurn = quire::raft::ChangeTurn::Now {  }; }
fn f4347() { let _: quire::raft::ChangeTurn = quire::raft::ChangeTurn::Wait {  }; }
fn f4348(it: quire::raft::ChangeTurn) { use quire::raft::ChangeTurn as E; match it { E::Now { .. } | E::Wait { .. } => {} } }
fn f4349() where quire::raft::ChangeTurn: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4350() where quire::raft::ChangeTurn: Send + Sync {}
use quire::raft::Core as _;
async fn f4352<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId, a2: &str, a3: quire::raft::ChangeTurn) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::add(a0, a1, a2, a3).await }
async fn f4353<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId, a2: quire_base::Role, a3: quire::raft::ChangeTurn) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::assign(a0, a1, a2, a3).await }
async fn f4354<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId, a2: quire_base::NodeId, a3: quire::raft::ChangeTurn) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::swap(a0, a1, a2, a3).await }
async fn f4355<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId, a2: quire::raft::ChangeTurn) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::remove(a0, a1, a2).await }
async fn f4356<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId, a2: &str) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::take_vote(a0, a1, a2).await }
async fn f4357<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId, a2: &str) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::set_address(a0, a1, a2).await }
async fn f4358<'s>(a0: &'s quire::raft::Core) -> Result<(), quire::raft::ChangeFailure> { <quire::raft::Core>::finish_change(a0).await }
fn f4359<'s>(a0: &'s quire::raft::Core) -> std::collections::BTreeMap<quire_base::NodeId, u64> { <quire::raft::Core>::lags(a0) }
async fn f4360<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId) { <quire::raft::Core>::wait_level(a0, a1).await }
fn f4361<'s>(a0: &'s quire::raft::Core) -> bool { <quire::raft::Core>::is_joint(a0) }
fn f4362(a0: quire_base::NodeId, a1: quire::raft::Raft) -> quire::raft::Core { <quire::raft::Core>::new(a0, a1) }
fn f4363<'s>(a0: &'s quire::raft::Core) -> &'s quire::raft::Raft { <quire::raft::Core>::raft(a0) }
async fn f4364<'s>(a0: &'s quire::raft::Core) -> Result<u64, quire::raft::WriteFailure> { <quire::raft::Core>::read_index(a0).await }
fn f4365<'s>(a0: &'s quire::raft::Core, a1: u64) -> Option<std::time::Duration> { <quire::raft::Core>::quorum_age(a0, a1) }
fn f4366<'s>(a0: &'s quire::raft::Core, a1: std::time::Duration) -> Vec<quire_base::NodeId> { <quire::raft::Core>::heard_lately(a0, a1) }
fn f4367<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId) -> bool { <quire::raft::Core>::is_self(a0, a1) }
fn f4368<'s>(a0: &'s quire::raft::Core) -> std::collections::BTreeMap<quire_base::NodeId, Option<std::time::Duration>> { <quire::raft::Core>::silences(a0) }
async fn f4369<'s>(a0: &'s mut quire::raft::Core) -> bool { <quire::raft::Core>::changed(a0).await }
fn f4370<'s>(a0: &'s quire::raft::Core) -> Option<u64> { <quire::raft::Core>::leads_in(a0) }
fn f4371<'s>(a0: &'s quire::raft::Core, a1: u64) -> Option<Vec<quire_base::NodeId>> { <quire::raft::Core>::other_voters(a0, a1) }
fn f4372<'s>(a0: &'s quire::raft::Core) -> quire::raft::CoreView { <quire::raft::Core>::view(a0) }
fn f4373<'s>(a0: &'s quire::raft::Core) -> Option<u64> { <quire::raft::Core>::applied_index(a0) }
fn f4374<'s>(a0: &'s quire::raft::Core) -> Option<u64> { <quire::raft::Core>::committed_index(a0) }
fn f4375<'s>(a0: &'s quire::raft::Core) -> (Option<u64>, Option<quire_store::log::LogId>) { <quire::raft::Core>::progress(a0) }
async fn f4376<'s>(a0: &'s quire::raft::Core, a1: u64, a2: std::time::Duration) -> bool { <quire::raft::Core>::wait_applied(a0, a1, a2).await }
async fn f4377<'s>(a0: &'s quire::raft::Core) -> Option<bool> { <quire::raft::Core>::recovered(a0).await }
async fn f4378<'s>(a0: &'s quire::raft::Core, a1: &std::collections::BTreeMap<quire_base::NodeId, String>) -> Result<(), String> { <quire::raft::Core>::begin_cluster(a0, a1).await }
async fn f4379<'s>(a0: &'s quire::raft::Core) { <quire::raft::Core>::note_checkpoint(a0).await }
async fn f4380<'s>(a0: &'s quire::raft::Core, a1: u64) { <quire::raft::Core>::purge(a0, a1).await }
fn f4381<'s>(a0: &'s quire::raft::Core) -> Vec<quire_base::NodeId> { <quire::raft::Core>::successors(a0) }
fn f4382<'s>(a0: &'s quire::raft::Core, a1: bool) { <quire::raft::Core>::set_candidate(a0, a1) }
fn f4383<'s>(a0: &'s quire::raft::Core, a1: Option<u64>) { <quire::raft::Core>::set_entries_needed(a0, a1) }
async fn f4384<'s>(a0: &'s quire::raft::Core, a1: std::sync::Arc<quire_store::pages::Store>) -> std::io::Result<()> { <quire::raft::Core>::readmit(a0, a1).await }
async fn f4385<'s>(a0: &'s quire::raft::Core, a1: quire_base::NodeId) { <quire::raft::Core>::transfer(a0, a1).await }
async fn f4386<'s>(a0: &'s quire::raft::Core) { <quire::raft::Core>::stop(a0).await }
fn f4387() where quire::raft::Core: Clone {}
fn f4388() where quire::raft::Core: Send + Sync {}
use quire::raft::CoreView as _;
fn f4390(it: quire::raft::CoreView) { let _: &u64 = &it.term; }
fn f4391(it: quire::raft::CoreView) { let _: &Option<(quire_base::NodeId, String)> = &it.leader; }
fn f4392(it: quire::raft::CoreView) { let _: &bool = &it.leads; }
fn f4393(it: quire::raft::CoreView) { let _: &Vec<quire_base::MemberInfo> = &it.members; }
fn f4394(it: quire::raft::CoreView) { let _: &Option<u64> = &it.applied; }
fn f4395(it: quire::raft::CoreView) { let _: &Option<String> = &it.fatal; }
fn f4396(it: quire::raft::CoreView) { let quire::raft::CoreView { term: _, leader: _, leads: _, members: _, applied: _, fatal: _ } = it; }
fn f4397() where quire::raft::CoreView: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f4398() where quire::raft::CoreView: Send + Sync {}
use quire::raft::Raft as _;
use quire::raft::WriteFailure as _;
fn f4402() { let _: quire::raft::WriteFailure = quire::raft::WriteFailure::NotAppended {  }; }
fn f4403() { let _: quire::raft::WriteFailure = quire::raft::WriteFailure::Unknown {  }; }
fn f4404(it: quire::raft::WriteFailure) { use quire::raft::WriteFailure as E; match it { E::NotAppended { .. } | E::Unknown { .. } => {} } }
fn f4405() where quire::raft::WriteFailure: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f4406() where quire::raft::WriteFailure: Send + Sync {}
use quire::raft::command as _;
use quire::raft::frames as _;
use quire::raft::membership as _;
use quire::raft::messages as _;
use quire::raft::connection as _;
use quire::raft::Command as _;
fn f4413(it: quire::raft::Command) { let _: &bytes::Bytes = &it.0; }
fn f4414(it: quire::raft::Command) { let quire::raft::Command { 0: _ } = it; }
fn f4415() where quire::raft::Command: std::fmt::Display {}
fn f4416() where quire::raft::Command: std::fmt::Debug {}
fn f4417() where quire::raft::Command: Clone + PartialEq + Eq {}
fn f4418() where quire::raft::Command: Send + Sync {}
use quire::raft::Outcome as _;
fn f4420() { let _: quire::raft::Outcome = quire::raft::Outcome::Applied {  }; }
fn f4421() { let _: quire::raft::Outcome = quire::raft::Outcome::Staged {  }; }
fn f4422() { let _: quire::raft::Outcome = quire::raft::Outcome::Refused {  }; }
fn f4423(a0: u64) { let _: quire::raft::Outcome = quire::raft::Outcome::Created { 0: a0 }; }
fn f4424(a0: u64) { let _: quire::raft::Outcome = quire::raft::Outcome::Exists { 0: a0 }; }
fn f4425() { let _: quire::raft::Outcome = quire::raft::Outcome::Missing {  }; }
fn f4426(it: quire::raft::Outcome) { use quire::raft::Outcome as E; match it { E::Applied { .. } | E::Staged { .. } | E::Refused { .. } | E::Created { .. } | E::Exists { .. } | E::Missing { .. } => {} } }
fn f4427() where quire::raft::Outcome: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4428() where quire::raft::Outcome: Send + Sync {}
use quire::server::SchemaReporter as _;
fn f4430(it: quire::server::SchemaReporter) { let _: &std::sync::Arc<quire::member::Member> = &it.member; }
fn f4431(it: quire::server::SchemaReporter) { let _: &quire_schema::Cluster = &it.cluster; }
fn f4432(it: quire::server::SchemaReporter) { let _: &quire_client::Client = &it.client; }
fn f4433(it: quire::server::SchemaReporter) { let _: &String = &it.database; }
fn f4434(it: quire::server::SchemaReporter) { let _: &std::time::Duration = &it.offline_min; }
fn f4435(it: quire::server::SchemaReporter) { let quire::server::SchemaReporter { member: _, cluster: _, client: _, database: _, offline_min: _ } = it; }
async fn f4436<'s>(a0: &'s quire::server::SchemaReporter) -> quire_client::SchemaStatus { <quire::server::SchemaReporter>::report(a0).await }
fn f4437() where quire::server::SchemaReporter: Send + Sync {}
use quire::server::SessionRecords as _;
fn f4439(a0: &quire::member::Member, a1: Option<std::time::Duration>) -> std::sync::Arc<quire::server::SessionRecords> { <quire::server::SessionRecords>::new(a0, a1) }
fn f4440<'s>(a0: &'s quire::server::SessionRecords) -> (usize, usize) { <quire::server::SessionRecords>::counts(a0) }
fn f4441<'s>(a0: &'s quire::server::SessionRecords, a1: &quire::member::Member, a2: u64) -> quire_client::Sessions { <quire::server::SessionRecords>::list(a0, a1, a2) }
fn f4442() where quire::server::SessionRecords: Send + Sync {}
use quire::server::ConnectionContext as _;
fn f4444(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<quire::member::Member> = &it.member; }
fn f4445(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<quire::access::Access> = &it.access; }
fn f4446(it: quire::server::ConnectionContext) { let _: &Option<std::sync::Arc<quire::tls::Tls>> = &it.tls; }
fn f4447(it: quire::server::ConnectionContext) { let _: &bool = &it.allows_plain_text; }
fn f4448(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<[String]> = &it.names; }
fn f4449(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<dyn quire_client::Dial> = &it.members; }
fn f4450(it: quire::server::ConnectionContext) { let _: &Option<std::sync::Arc<quire::server::SchemaReporter>> = &it.schema; }
fn f4451(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<quire::server::SessionRecords> = &it.sessions; }
fn f4452(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<quire::server::Sockets> = &it.sockets; }
fn f4453(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<quire::server::Closings> = &it.closings; }
fn f4454(it: quire::server::ConnectionContext) { let _: &std::sync::Arc<tokio::sync::Semaphore> = &it.changes; }
fn f4455(it: quire::server::ConnectionContext) { let _: &usize = &it.frame_bytes_max; }
fn f4456(it: quire::server::ConnectionContext) { let _: &std::time::Duration = &it.frame_timeout; }
fn f4457(it: quire::server::ConnectionContext) { let _: &Option<tokio::runtime::Handle> = &it.clients; }
fn f4458(it: quire::server::ConnectionContext) { let quire::server::ConnectionContext { member: _, access: _, tls: _, allows_plain_text: _, names: _, peers: _, members: _, schema: _, sessions: _, sockets: _, closings: _, changes: _, frame_bytes_max: _, frame_timeout: _, clients: _ } = it; }
fn f4459() where quire::server::ConnectionContext: Clone {}
fn f4460() where quire::server::ConnectionContext: Send + Sync {}
use quire::server::Closings as _;
fn f4462<'s>(a0: &'s quire::server::Closings, a1: impl Into<String>) { <quire::server::Closings>::note(a0, a1) }
fn f4463<'s>(a0: &'s quire::server::Closings) { <quire::server::Closings>::log_repeated(a0) }
fn f4464() where quire::server::Closings: Default {}
fn f4465() where quire::server::Closings: Send + Sync {}
use quire::server::Listener as _;
fn f4467(a0: tokio::net::TcpListener) { let _: quire::server::Listener = quire::server::Listener::Tcp { 0: a0 }; }
fn f4468(a0: tokio::net::UnixListener) { let _: quire::server::Listener = quire::server::Listener::Unix { 0: a0 }; }
fn f4469(a0: tokio::sync::mpsc::Receiver<Box<dyn quire_client::Stream>>) { let _: quire::server::Listener = quire::server::Listener::Streams { 0: a0 }; }
fn f4470(it: quire::server::Listener) { use quire::server::Listener as E; match it { E::Tcp { .. } | E::Unix { .. } | E::Streams { .. } => {} } }
async fn f4471(a0: &str) -> std::io::Result<quire::server::Listener> { <quire::server::Listener>::bind(a0).await }
fn f4472(a0: quire::server::Listener) -> std::io::Result<quire::server::Listener> { <quire::server::Listener>::move_here(a0) }
async fn f4473<'s>(a0: &'s mut quire::server::Listener, a1: &quire::raft::connection::Identity, a2: Option<&quire::tls::Tls>, a3: impl Fn (bytes::Bytes) -> futures::future::BoxFuture<'static, Result<bytes::Bytes, quire::raft::messages::PeerRefusal>>) -> std::convert::Infallible { <quire::server::Listener>::lend_entries(a0, a1, a2, a3).await }
fn f4474() where quire::server::Listener: Send + Sync {}
use quire::server::Listeners as _;
fn f4476(it: quire::server::Listeners) { let _: &quire::server::Listener = &it.public; }
fn f4477(it: quire::server::Listeners) { let _: &quire::server::Listener = &it.in_process; }
fn f4478(it: quire::server::Listeners) { let _: &Option<tokio::net::UnixListener> = &it.control; }
fn f4479(it: quire::server::Listeners) { let quire::server::Listeners { public: _, in_process: _, control: _ } = it; }
fn f4480() where quire::server::Listeners: Send + Sync {}
use quire::server::serve as _;
async fn f4482(a0: quire::server::Listeners, a1: quire::server::ConnectionContext, a2: tokio::sync::watch::Receiver<bool>) { quire::server::serve(a0, a1, a2).await }
use quire::server::Sockets as _;
fn f4484(a0: usize, a1: usize) -> std::sync::Arc<quire::server::Sockets> { <quire::server::Sockets>::new(a0, a1) }
fn f4485<'s>(a0: &'s quire::server::Sockets) -> bool { <quire::server::Sockets>::close_silent(a0) }
fn f4486() where quire::server::Sockets: Send + Sync {}
use quire::server::TUNNEL as _;
use quire::sqlite::connection as _;
use quire::sqlite::AllRows as _;
fn f4490(it: quire::sqlite::AllRows) { let _: &Vec<Vec<quire_client::Value>> = &it.0; }
fn f4491(it: quire::sqlite::AllRows) { let quire::sqlite::AllRows { 0: _ } = it; }
fn f4492() where quire::sqlite::AllRows: quire::sqlite::RowSink {}
fn f4493() where quire::sqlite::AllRows: Default {}
fn f4494() where quire::sqlite::AllRows: Send + Sync {}
use quire::sqlite::BatchStatement as _;
fn f4496(it: quire::sqlite::BatchStatement) { let _: &String = &it.sql; }
fn f4497(it: quire::sqlite::BatchStatement) { let _: &Vec<quire_client::Value> = &it.params; }
fn f4498(it: quire::sqlite::BatchStatement) { let _: &Option<u64> = &it.changes; }
fn f4499(it: quire::sqlite::BatchStatement) { let _: &bool = &it.may_return; }
fn f4500(it: quire::sqlite::BatchStatement) { let quire::sqlite::BatchStatement { sql: _, params: _, changes: _, may_return: _ } = it; }
fn f4501() where quire::sqlite::BatchStatement: Clone + std::fmt::Debug + PartialEq {}
fn f4502() where quire::sqlite::BatchStatement: Send + Sync {}
use quire::sqlite::CHANGES_TABLES as _;
fn f4504() { let _: &[(&str, &str) ; 2] = &quire::sqlite::CHANGES_TABLES; }
use quire::sqlite::Columns as _;
fn f4506<'a>(a0: &'a [quire::sqlite::connection::Column<'a>]) -> quire::sqlite::Columns<'a> { <quire::sqlite::Columns<'a>>::listed(a0) }
fn f4507<'a>(a0: quire::sqlite::Columns<'a>) -> impl Iterator<Item = &'a str> { <quire::sqlite::Columns<'a>>::names(a0) }
fn f4508<'a, T>(a0: quire::sqlite::Columns<'a>, a1: impl FnMut (quire::sqlite::connection::Column<'_>) -> T) -> impl Iterator<Item = T> { <quire::sqlite::Columns<'a>>::each::<T>(a0, a1) }
use quire::sqlite::Connection as _;
fn f4510<'s>(a0: &'s quire::sqlite::Connection, a1: Option<&quire::sqlite::Request>, a2: &[quire::sqlite::BatchStatement], a3: &quire::sqlite::Cancel, a4: &mut dyn quire::sqlite::RowSink) -> Result<quire::sqlite::Ran, quire::sqlite::SqlError> { <quire::sqlite::Connection>::run_batch(a0, a1, a2, a3, a4) }
fn f4511<'s>(a0: &'s quire::sqlite::Connection, a1: Option<&quire::sqlite::Request>, a2: &[quire::sqlite::BatchStatement], a3: &quire::sqlite::Cancel, a4: &mut dyn quire::sqlite::RowSink) -> Option<Result<quire::sqlite::Ran, quire::sqlite::SqlError>> { <quire::sqlite::Connection>::try_short_batch(a0, a1, a2, a3, a4) }
fn f4512<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::connection::Counters) { <quire::sqlite::Connection>::seed(a0, a1) }
fn f4513<'s>(a0: &'s quire::sqlite::Connection, a1: &str, a2: Vec<quire_client::Value>, a3: quire::sqlite::Surplus) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::open_query(a0, a1, a2, a3) }
fn f4514<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Cancel, a2: &mut dyn quire::sqlite::RowSink) -> Result<Option<quire::sqlite::Ran>, quire::sqlite::SqlError> { <quire::sqlite::Connection>::read_on(a0, a1, a2) }
fn f4515<'s>(a0: &'s quire::sqlite::Connection, a1: bool, a2: &quire::sqlite::Cancel) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::check_imported(a0, a1, a2) }
fn f4516<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request, a2: &str, a3: &[quire_client::Value], a4: quire::sqlite::Surplus, a5: &quire::sqlite::Cancel, a6: &mut dyn quire::sqlite::RowSink) -> Result<quire::sqlite::Ran, quire::sqlite::SqlError> { <quire::sqlite::Connection>::run_once(a0, a1, a2, a3, a4, a5, a6) }
fn f4517<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request, a2: &str, a3: &[quire_client::Value], a4: quire::sqlite::Surplus, a5: &quire::sqlite::Cancel, a6: &mut dyn quire::sqlite::RowSink) -> Option<Result<quire::sqlite::Ran, quire::sqlite::SqlError>> { <quire::sqlite::Connection>::try_short_once(a0, a1, a2, a3, a4, a5, a6) }
fn f4518<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request) -> Result<Option<quire::sqlite::Stored>, quire::sqlite::SqlError> { <quire::sqlite::Connection>::find_request(a0, a1) }
fn f4519<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request, a2: &quire::sqlite::Stored) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::remember(a0, a1, a2) }
fn f4520<'s>(a0: &'s quire::sqlite::Connection, a1: &quire::sqlite::Request, a2: &quire::sqlite::Stored) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::remember_transaction(a0, a1, a2) }
fn f4521<'s>(a0: &'s quire::sqlite::Connection) { <quire::sqlite::Connection>::forget_transaction(a0) }
fn f4522(a0: std::sync::Arc<quire_store::pages::Store>, a1: &quire::sqlite::ConnectionOptions) -> Result<quire::sqlite::Connection, quire::sqlite::SqlError> { <quire::sqlite::Connection>::open(a0, a1) }
fn f4523(a0: quire::sqlite::Connection, a1: &std::sync::Arc<quire_base::memory::Account>) -> quire::sqlite::Connection { <quire::sqlite::Connection>::shared_by(a0, a1) }
fn f4524<'s>(a0: &'s quire::sqlite::Connection, a1: &std::sync::Arc<quire_base::memory::Account>, a2: quire_base::Permission) { <quire::sqlite::Connection>::lend(a0, a1, a2) }
fn f4525<'s>(a0: &'s quire::sqlite::Connection) { <quire::sqlite::Connection>::put_aside(a0) }
fn f4526<'s>(a0: &'s quire::sqlite::Connection) -> bool { <quire::sqlite::Connection>::is_autocommit(a0) }
fn f4527<'s>(a0: &'s quire::sqlite::Connection) -> bool { <quire::sqlite::Connection>::is_writing(a0) }
fn f4528<'s>(a0: &'s quire::sqlite::Connection) -> u64 { <quire::sqlite::Connection>::total_changes(a0) }
fn f4529<'s>(a0: &'s quire::sqlite::Connection) -> bool { <quire::sqlite::Connection>::has_client_state(a0) }
fn f4530<'s>(a0: &'s quire::sqlite::Connection) -> Option<quire::sqlite::Seen> { <quire::sqlite::Connection>::take_seen(a0) }
fn f4531<'s>(a0: &'s quire::sqlite::Connection) -> Vec<quire::sqlite::Published> { <quire::sqlite::Connection>::take_published(a0) }
fn f4532<'s>(a0: &'s quire::sqlite::Connection, a1: std::time::Duration) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::set_busy_timeout(a0, a1) }
fn f4533<'s>(a0: &'s quire::sqlite::Connection) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::check_valid(a0) }
fn f4534<'s>(a0: &'s quire::sqlite::Connection, a1: &str) -> Result<quire::sqlite::connection::Described, quire::sqlite::SqlError> { <quire::sqlite::Connection>::describe(a0, a1) }
fn f4535<'s>(a0: &'s quire::sqlite::Connection, a1: &str, a2: &mut dyn quire::sqlite::RowSink) -> Result<(), quire::sqlite::SqlError> { <quire::sqlite::Connection>::describe_columns(a0, a1, a2) }
fn f4536<'s>(a0: &'s quire::sqlite::Connection, a1: i64) { <quire::sqlite::Connection>::set_last_insert_rowid(a0, a1) }
fn f4537<'s>(a0: &'s quire::sqlite::Connection, a1: &str, a2: &[quire_client::Value], a3: quire::sqlite::Surplus, a4: &quire::sqlite::Cancel, a5: &mut dyn quire::sqlite::RowSink) -> Result<quire::sqlite::Ran, quire::sqlite::SqlError> { <quire::sqlite::Connection>::run(a0, a1, a2, a3, a4, a5) }
fn f4538<'s>(a0: &'s quire::sqlite::Connection, a1: &str, a2: &[quire_client::Value], a3: quire::sqlite::Surplus, a4: &quire::sqlite::Cancel, a5: &mut dyn quire::sqlite::RowSink) -> Option<Result<quire::sqlite::Ran, quire::sqlite::SqlError>> { <quire::sqlite::Connection>::try_short(a0, a1, a2, a3, a4, a5) }
fn f4539<'s>(a0: &'s quire::sqlite::Connection) -> Option<quire::sqlite::Ran> { <quire::sqlite::Connection>::take_ran(a0) }
fn f4540<'s>(a0: &'s quire::sqlite::Connection) -> bool { <quire::sqlite::Connection>::is_shared(a0) }
fn f4541<'s>(a0: &'s quire::sqlite::Connection) { <quire::sqlite::Connection>::roll_back(a0) }
use quire::sqlite::ConnectionOptions as _;
fn f4544(it: quire::sqlite::ConnectionOptions) { let _: &quire::sqlite::View = &it.view; }
fn f4545(it: quire::sqlite::ConnectionOptions) { let _: &bool = &it.shared; }
fn f4546(it: quire::sqlite::ConnectionOptions) { let _: &u64 = &it.transaction_bytes_max; }
fn f4547(it: quire::sqlite::ConnectionOptions) { let _: &u32 = &it.cache_kib; }
fn f4548(it: quire::sqlite::ConnectionOptions) { let _: &std::sync::Arc<quire::sqlite::TempSpace> = &it.space; }
fn f4549(it: quire::sqlite::ConnectionOptions) { let _: &Option<quire::sqlite::TimeLimit> = &it.time_limit; }
fn f4550(it: quire::sqlite::ConnectionOptions) { let _: &std::sync::Arc<quire::sqlite::RequestClock> = &it.requests; }
fn f4551(it: quire::sqlite::ConnectionOptions) { let quire::sqlite::ConnectionOptions { view: _, shared: _, transaction_bytes_max: _, cache_kib: _, space: _, time_limit: _, requests: _ } = it; }
fn f4552() where quire::sqlite::ConnectionOptions: Clone {}
fn f4553() where quire::sqlite::ConnectionOptions: Send + Sync {}
use quire::sqlite::Delivery as _;
fn f4555() { let _: quire::sqlite::Delivery = quire::sqlite::Delivery::Quick {  }; }
fn f4556() { let _: quire::sqlite::Delivery = quire::sqlite::Delivery::Stream {  }; }
fn f4557() { let _: quire::sqlite::Delivery = quire::sqlite::Delivery::Hold {  }; }
fn f4558(it: quire::sqlite::Delivery) { use quire::sqlite::Delivery as E; match it { E::Quick { .. } | E::Stream { .. } | E::Hold { .. } => {} } }
fn f4559() where quire::sqlite::Delivery: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4560() where quire::sqlite::Delivery: Send + Sync {}
use quire::sqlite::Ran as _;
fn f4562(it: quire::sqlite::Ran) { let _: &bool = &it.wrote; }
fn f4563(it: quire::sqlite::Ran) { let _: &i64 = &it.last_insert_rowid; }
fn f4564(it: quire::sqlite::Ran) { let _: &u64 = &it.changes; }
fn f4565(it: quire::sqlite::Ran) { let _: &u64 = &it.total_changes; }
fn f4566(it: quire::sqlite::Ran) { let _: &usize = &it.parameters; }
fn f4567(it: quire::sqlite::Ran) { let _: &usize = &it.columns; }
fn f4568(it: quire::sqlite::Ran) { let _: &u64 = &it.rows; }
fn f4569(it: quire::sqlite::Ran) { let quire::sqlite::Ran { wrote: _, last_insert_rowid: _, changes: _, total_changes: _, parameters: _, columns: _, rows: _ } = it; }
fn f4570() where quire::sqlite::Ran: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f4571() where quire::sqlite::Ran: Send + Sync {}
use quire::sqlite::Request as _;
fn f4573(it: quire::sqlite::Request) { let _: &quire_base::RequestId = &it.id; }
fn f4574(it: quire::sqlite::Request) { let _: &std::time::Duration = &it.age; }
fn f4575(it: quire::sqlite::Request) { let _: &Option<i64> = &it.after; }
fn f4576(it: quire::sqlite::Request) { let _: &std::time::Duration = &it.now; }
fn f4577(it: quire::sqlite::Request) { let _: &std::time::Duration = &it.leads_since; }
fn f4578(it: quire::sqlite::Request) { let _: &std::time::Duration = &it.unix; }
fn f4579(it: quire::sqlite::Request) { let _: &quire::sqlite::Retention = &it.retention; }
fn f4580(it: quire::sqlite::Request) { let quire::sqlite::Request { id: _, age: _, after: _, now: _, leads_since: _, unix: _, retention: _ } = it; }
fn f4581() { let _: i32 = <quire::sqlite::Request>::FORGOTTEN; }
fn f4582() -> quire::sqlite::SqlError { <quire::sqlite::Request>::forgotten() }
fn f4583() where quire::sqlite::Request: Clone + Copy + std::fmt::Debug {}
fn f4584() where quire::sqlite::Request: Send + Sync {}
use quire::sqlite::RequestClock as _;
fn f4586<'s>(a0: &'s quire::sqlite::RequestClock, a1: quire_base::DatabaseId, a2: std::time::Duration) { <quire::sqlite::RequestClock>::note_written(a0, a1, a2) }
fn f4587<'s>(a0: &'s quire::sqlite::RequestClock, a1: impl Fn (quire_base::DatabaseId) -> bool) { <quire::sqlite::RequestClock>::retain(a0, a1) }
fn f4588() where quire::sqlite::RequestClock: std::fmt::Debug + Default {}
fn f4589() where quire::sqlite::RequestClock: Send + Sync {}
use quire::sqlite::Retention as _;
fn f4591(it: quire::sqlite::Retention) { let _: &u64 = &it.bytes_max; }
fn f4592(it: quire::sqlite::Retention) { let _: &std::time::Duration = &it.kept_for; }
fn f4593(it: quire::sqlite::Retention) { let _: &u64 = &it.bytes_min; }
fn f4594(it: quire::sqlite::Retention) { let quire::sqlite::Retention { bytes_max: _, kept_for: _, bytes_min: _ } = it; }
fn f4595() where quire::sqlite::Retention: Default {}
fn f4596() where quire::sqlite::Retention: Clone + Copy + std::fmt::Debug {}
fn f4597() where quire::sqlite::Retention: Send + Sync {}
use quire::sqlite::RowSink as _;
fn f4599<'s, X: quire::sqlite::RowSink>(a0: &'s mut X, a1: quire::sqlite::Columns<'_>) -> Result<(), quire::sqlite::SqlError> { <X as quire::sqlite::RowSink>::columns(a0, a1) }
fn f4600<'s, X: quire::sqlite::RowSink>(a0: &'s mut X, a1: &[quire_client::wire::ValueRef<'_>]) -> Result<(), quire::sqlite::SqlError> { <X as quire::sqlite::RowSink>::row(a0, a1) }
fn f4601<'s, X: quire::sqlite::RowSink>(a0: &'s mut X, a1: quire::sqlite::Delivery) -> bool { <X as quire::sqlite::RowSink>::begin(a0, a1) }
fn f4602<'s, X: quire::sqlite::RowSink>(a0: &'s X) -> bool { <X as quire::sqlite::RowSink>::is_full(a0) }
struct f4603<X>(X); impl<X> quire::sqlite::RowSink for f4603<X> where Self: Sized { fn columns (&mut self, columns : quire::sqlite::Columns<'_>) -> Result<(), quire::sqlite::SqlError>  { panic!() } fn row (&mut self, values : &[quire_client::wire::ValueRef<'_>]) -> Result<(), quire::sqlite::SqlError>  { panic!() } }
use quire::sqlite::SqlError as _;
fn f4605(it: quire::sqlite::SqlError) { let _: &i32 = &it.code; }
fn f4606(it: quire::sqlite::SqlError) { let _: &String = &it.message; }
fn f4607(it: quire::sqlite::SqlError) { let _: &Option<Box<quire_store::pages::PagesError>> = &it.cause; }
fn f4608(it: quire::sqlite::SqlError) { let quire::sqlite::SqlError { code: _, message: _, cause: _ } = it; }
fn f4609(a0: i32, a1: &str) -> quire::sqlite::SqlError { <quire::sqlite::SqlError>::new(a0, a1) }
fn f4610<'s>(a0: &'s quire::sqlite::SqlError) -> i32 { <quire::sqlite::SqlError>::primary(a0) }
fn f4611<'s>(a0: &'s quire::sqlite::SqlError) -> bool { <quire::sqlite::SqlError>::is_no_table(a0) }
fn f4612<'s>(a0: &'s quire::sqlite::SqlError) -> bool { <quire::sqlite::SqlError>::is_interrupted(a0) }
fn f4613() where quire::sqlite::SqlError: From<rusqlite::Error> {}
fn f4614() where quire::sqlite::SqlError: std::fmt::Debug + std::error::Error {}
fn f4615() where quire::sqlite::SqlError: Send + Sync {}
use quire::sqlite::Surplus as _;
fn f4617() { let _: quire::sqlite::Surplus = quire::sqlite::Surplus::Kept {  }; }
fn f4618() { let _: quire::sqlite::Surplus = quire::sqlite::Surplus::Refused {  }; }
fn f4619(it: quire::sqlite::Surplus) { use quire::sqlite::Surplus as E; match it { E::Kept { .. } | E::Refused { .. } => {} } }
fn f4620() where quire::sqlite::Surplus: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4621() where quire::sqlite::Surplus: Send + Sync {}
use quire::sqlite::is_reserved as _;
use quire::sqlite::fail_allocation as _;
fn f4624(a0: u32) -> u32 { quire::sqlite::fail_allocation(a0) }
use quire::sqlite::Published as _;
fn f4626(it: quire::sqlite::Published) { let _: &quire_store::pages::Point = &it.point; }
fn f4627(it: quire::sqlite::Published) { let _: &u64 = &it.epoch; }
fn f4628(it: quire::sqlite::Published) { let _: &quire_store::pages::Waiting = &it.waiting; }
fn f4629(it: quire::sqlite::Published) { let quire::sqlite::Published { point: _, epoch: _, waiting: _ } = it; }
fn f4630() where quire::sqlite::Published: Send + Sync {}
use quire::sqlite::Seen as _;
fn f4632(it: quire::sqlite::Seen) { let _: &u64 = &it.version; }
fn f4633(it: quire::sqlite::Seen) { let _: &u64 = &it.epoch; }
fn f4634(it: quire::sqlite::Seen) { let quire::sqlite::Seen { version: _, epoch: _ } = it; }
fn f4635() where quire::sqlite::Seen: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4636() where quire::sqlite::Seen: Send + Sync {}
use quire::sqlite::View as _;
fn f4638() { let _: quire::sqlite::View = quire::sqlite::View::Head {  }; }
fn f4639() { let _: quire::sqlite::View = quire::sqlite::View::Applied {  }; }
fn f4640(it: quire::sqlite::View) { use quire::sqlite::View as E; match it { E::Head { .. } | E::Applied { .. } => {} } }
fn f4641() where quire::sqlite::View: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4642() where quire::sqlite::View: Send + Sync {}
use quire::sqlite::Value as _;
use quire::sqlite::ValueRef as _;
use quire::sqlite::Cancel as _;
fn f4646<'s>(a0: &'s quire::sqlite::Cancel) { <quire::sqlite::Cancel>::cancel(a0) }
fn f4647<'s>(a0: &'s quire::sqlite::Cancel, a1: bool) -> bool { <quire::sqlite::Cancel>::set_displaced(a0, a1) }
fn f4648<'s>(a0: &'s quire::sqlite::Cancel) -> bool { <quire::sqlite::Cancel>::is_cancelled(a0) }
async fn f4649<'s>(a0: &'s quire::sqlite::Cancel) { <quire::sqlite::Cancel>::cancelled(a0).await }
fn f4650() where quire::sqlite::Cancel: Clone + std::fmt::Debug + Default {}
fn f4651() where quire::sqlite::Cancel: Send + Sync {}
use quire::sqlite::TimeLimit as _;
fn f4653(it: quire::sqlite::TimeLimit) { let _: &std::sync::Arc<dyn quire_base::Clock> = &it.clock; }
fn f4654(it: quire::sqlite::TimeLimit) { let _: &std::time::Duration = &it.max; }
fn f4655(it: quire::sqlite::TimeLimit) { let quire::sqlite::TimeLimit { clock: _, max: _ } = it; }
fn f4656() where quire::sqlite::TimeLimit: Clone {}
fn f4657() where quire::sqlite::TimeLimit: Send + Sync {}
use quire::sqlite::Stored as _;
fn f4659(a0: u64, a1: i64, a2: u64, a3: u64, a4: Vec<u8>) { let _: quire::sqlite::Stored = quire::sqlite::Stored::Statement { fingerprint: a0, last_insert_rowid: a1, changes: a2, total_changes: a3, rows: a4 }; }
fn f4660(a0: u64, a1: i32, a2: String) { let _: quire::sqlite::Stored = quire::sqlite::Stored::Failure { fingerprint: a0, code: a1, message: a2 }; }
fn f4661(a0: i64, a1: u64, a2: Vec<u8>) { let _: quire::sqlite::Stored = quire::sqlite::Stored::Transaction { last_insert_rowid: a0, changes: a1, outcome: a2 }; }
fn f4662(it: quire::sqlite::Stored) { use quire::sqlite::Stored as E; match it { E::Statement { .. } | E::Failure { .. } | E::Transaction { .. } => {} } }
fn f4663<'s>(a0: &'s quire::sqlite::Stored) -> Result<Vec<u8>, quire::sqlite::SqlError> { <quire::sqlite::Stored>::encode(a0) }
fn f4664(a0: &[u8]) -> Result<quire::sqlite::Stored, quire_base::codec::Malformed> { <quire::sqlite::Stored>::decode(a0) }
fn f4665(a0: u64, a1: &quire::sqlite::Ran, a2: Vec<u8>) -> quire::sqlite::Stored { <quire::sqlite::Stored>::statement(a0, a1, a2) }
fn f4666() where quire::sqlite::Stored: Clone + std::fmt::Debug + PartialEq {}
fn f4667() where quire::sqlite::Stored: Send + Sync {}
use quire::sqlite::TempSpace as _;
fn f4669(a0: std::sync::Arc<dyn quire_disk::Disk>, a1: u64) -> std::sync::Arc<quire::sqlite::TempSpace> { <quire::sqlite::TempSpace>::new(a0, a1) }
fn f4670(a0: std::sync::Arc<dyn quire_disk::Disk>, a1: u64, a2: std::sync::Arc<quire_disk::Room>) -> std::sync::Arc<quire::sqlite::TempSpace> { <quire::sqlite::TempSpace>::with_room(a0, a1, a2) }
fn f4671<'s>(a0: &'s std::sync::Arc<quire::sqlite::TempSpace>) { <quire::sqlite::TempSpace>::enter(a0) }
fn f4672() where quire::sqlite::TempSpace: Send + Sync {}
use quire::sqlite::give_back_memory as _;
fn f4674() { quire::sqlite::give_back_memory() }
use quire::sqlite::set_thread_clock as _;
fn f4676(a0: std::sync::Arc<dyn quire_base::Clock>) { quire::sqlite::set_thread_clock(a0) }
use quire::tls::Tls as _;
fn f4678(a0: quire::tls::Files, a1: Vec<String>, a2: bool) -> Result<quire::tls::Tls, String> { <quire::tls::Tls>::load(a0, a1, a2) }
fn f4679() where quire::tls::Tls: Send + Sync {}
use quire::tls::Files as _;
fn f4681(it: quire::tls::Files) { let _: &Option<std::path::PathBuf> = &it.secret; }
fn f4682(it: quire::tls::Files) { let _: &Option<std::path::PathBuf> = &it.cert; }
fn f4683(it: quire::tls::Files) { let _: &Option<std::path::PathBuf> = &it.key; }
fn f4684(it: quire::tls::Files) { let _: &Option<std::path::PathBuf> = &it.trusted_ca; }
fn f4685(it: quire::tls::Files) { let _: &Option<std::path::PathBuf> = &it.peer_cert; }
fn f4686(it: quire::tls::Files) { let _: &Option<std::path::PathBuf> = &it.peer_key; }
fn f4687(it: quire::tls::Files) { let _: &Option<std::path::PathBuf> = &it.peer_trusted_ca; }
fn f4688(it: quire::tls::Files) { let quire::tls::Files { secret: _, cert: _, key: _, trusted_ca: _, peer_cert: _, peer_key: _, peer_trusted_ca: _ } = it; }
fn f4689() where quire::tls::Files: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f4690() where quire::tls::Files: Send + Sync {}
use quire::tls::Issued as _;
fn f4692(it: quire::tls::Issued) { let _: &String = &it.certificate; }
fn f4693(it: quire::tls::Issued) { let _: &String = &it.key; }
fn f4694(it: quire::tls::Issued) { let quire::tls::Issued { certificate: _, key: _ } = it; }
fn f4695() where quire::tls::Issued: Send + Sync {}
use quire::tls::Secret as _;
fn f4697() -> String { <quire::tls::Secret>::draw() }
fn f4698(a0: &str) -> Result<quire::tls::Secret, String> { <quire::tls::Secret>::parse(a0) }
fn f4699<'s>(a0: &'s quire::tls::Secret) -> String { <quire::tls::Secret>::authorities_pem(a0) }
fn f4700<'s>(a0: &'s quire::tls::Secret, a1: &str, a2: std::time::Duration) -> Result<quire::tls::Issued, String> { <quire::tls::Secret>::issue_user(a0, a1, a2) }
fn f4701() where quire::tls::Secret: Clone {}
fn f4702() where quire::tls::Secret: Send + Sync {}
use quire::tls::random_text as _;
fn f4704(a0: usize) -> String { quire::tls::random_text(a0) }
use quire::base::quorum as _;
use quire::base::exec as _;
use quire::base::ids as _;
use quire::base::address as _;
use quire::base::codec as _;
use quire::base::limits as _;
use quire::base::memory as _;
use quire::base::planted as _;
use quire::base::sql as _;
use quire::base::sqlite_file as _;
use quire::base::threads as _;
use quire::base::wake_pipe as _;
use quire::base::wake_self as _;
use quire::base::Fate as _;
use quire::base::Randomness as _;
use quire::base::SplitMix as _;
use quire::base::millis as _;
use quire::base::NodeEnd as _;
use quire::base::Clock as _;
use quire::base::Env as _;
use quire::base::Executor as _;
use quire::base::Lane as _;
use quire::base::Worker as _;
use quire::base::spawn as _;
use quire::base::spawn_on as _;
use quire::base::DatabaseId as _;
use quire::base::DatabaseName as _;
use quire::base::DeltaId as _;
use quire::base::MemberInfo as _;
use quire::base::NodeId as _;
use quire::base::RequestId as _;
use quire::base::Role as _;
use quire::base::Freshness as _;
use quire::base::ReadLevel as _;
use quire::base::Memory as _;
use quire::base::Permission as _;
use quire::disk::real as _;
use quire::disk::Disk as _;
use quire::disk::DiskFile as _;
use quire::disk::SqliteLock as _;
use quire::disk::read_exact_at as _;
use quire::disk::read_all as _;
use quire::disk::discard as _;
use quire::disk::replace as _;
use quire::disk::directory_of as _;
use quire::disk::RealDisk as _;
use quire::disk::create_private_dir as _;
use quire::disk::Room as _;
use quire::log::Look as _;
use quire::log::repair as _;
use quire::log::forget_end as _;
use quire::log::Done as _;
use quire::log::Entry as _;
use quire::log::EntryKind as _;
use quire::log::LogError as _;
use quire::log::LogId as _;
use quire::log::LogState as _;
use quire::log::Vote as _;
use quire::log::ReadOnlyLog as _;
use quire::log::newer_format as _;
use quire::log::Log as _;
use quire::log::LogMetrics as _;
use quire::log::LogOptions as _;
use quire::pages::catalog as _;
use quire::pages::delta as _;
use quire::pages::encoded as _;
use quire::pages::incoming as _;
use quire::pages::page as _;
use quire::pages::store as _;
use quire::pages::view as _;
use quire::pages::Catalog as _;
use quire::pages::PAGE_SIZE as _;
use quire::pages::Change as _;
use quire::pages::Changed as _;
use quire::pages::Part as _;
use quire::pages::Parts as _;
use quire::pages::Freeze as _;
use quire::pages::Frozen as _;
use quire::pages::ChangedPage as _;
use quire::pages::DeltaHeader as _;
use quire::pages::encode_changed as _;
use quire::pages::encode_whole as _;
use quire::pages::PagesError as _;
use quire::pages::Removal as _;
use quire::pages::newer_format as _;
use quire::pages::PageNo as _;
use quire::pages::is_page_size as _;
use quire::pages::lock_byte_page as _;
use quire::pages::page_hash as _;
use quire::pages::read_page_size as _;
use quire::pages::Applied as _;
use quire::pages::DatabaseDescription as _;
use quire::pages::Folded as _;
use quire::pages::Place as _;
use quire::pages::Point as _;
use quire::pages::put_name as _;
use quire::pages::read_name as _;
use quire::pages::Snapshot as _;
use quire::pages::ApplyOutcome as _;
use quire::pages::Outgoing as _;
use quire::pages::Resolution as _;
use quire::pages::Store as _;
use quire::pages::Waiting as _;
use quire::pages::Incoming as _;
use quire::pages::Ready as _;
use quire::pages::Scope as _;
use quire::pages::View as _;
use quire::pages::ViewedDatabase as _;
use quire_client::wire::code::NONE as _;
fn f4814() { let _: &u64 = &quire_client::wire::code::NONE; }
use quire_client::wire::code::ERROR as _;
fn f4816() { let _: &u64 = &quire_client::wire::code::ERROR; }
use quire_client::wire::code::BUSY as _;
fn f4818() { let _: &u64 = &quire_client::wire::code::BUSY; }
use quire_client::wire::code::BUSY_SNAPSHOT as _;
fn f4820() { let _: &u64 = &quire_client::wire::code::BUSY_SNAPSHOT; }
use quire_client::wire::code::TRANSACTION_ENDED as _;
fn f4822() { let _: &u64 = &quire_client::wire::code::TRANSACTION_ENDED; }
use quire_client::wire::code::ABORT_ROLLBACK as _;
fn f4824() { let _: &u64 = &quire_client::wire::code::ABORT_ROLLBACK; }
use quire_client::wire::code::NOMEM as _;
fn f4826() { let _: &u64 = &quire_client::wire::code::NOMEM; }
use quire_client::wire::code::INTERRUPT as _;
fn f4828() { let _: &u64 = &quire_client::wire::code::INTERRUPT; }
use quire_client::wire::code::IOERR as _;
fn f4830() { let _: &u64 = &quire_client::wire::code::IOERR; }
use quire_client::wire::code::CORRUPT as _;
fn f4832() { let _: &u64 = &quire_client::wire::code::CORRUPT; }
use quire_client::wire::code::NOTFOUND as _;
fn f4834() { let _: &u64 = &quire_client::wire::code::NOTFOUND; }
use quire_client::wire::code::CANTOPEN as _;
fn f4836() { let _: &u64 = &quire_client::wire::code::CANTOPEN; }
use quire_client::wire::code::PROTOCOL as _;
fn f4838() { let _: &u64 = &quire_client::wire::code::PROTOCOL; }
use quire_client::wire::code::TOOBIG as _;
fn f4840() { let _: &u64 = &quire_client::wire::code::TOOBIG; }
use quire_client::wire::code::CONSTRAINT as _;
fn f4842() { let _: &u64 = &quire_client::wire::code::CONSTRAINT; }
use quire_client::wire::code::AUTH as _;
fn f4844() { let _: &u64 = &quire_client::wire::code::AUTH; }
use quire_client::wire::code::DUMP_NOTFOUND as _;
fn f4846() { let _: &u64 = &quire_client::wire::code::DUMP_NOTFOUND; }
use quire_client::wire::code::PARSE as _;
fn f4848() { let _: &u64 = &quire_client::wire::code::PARSE; }
use quire_client::wire::code::REQUEST_FORGOTTEN as _;
fn f4850() { let _: &u64 = &quire_client::wire::code::REQUEST_FORGOTTEN; }
use quire_client::wire::code::WRONG_ROW_COUNT as _;
fn f4852() { let _: &u64 = &quire_client::wire::code::WRONG_ROW_COUNT; }
use quire_client::wire::code::NOT_LEADER as _;
fn f4854() { let _: &u64 = &quire_client::wire::code::NOT_LEADER; }
use quire_client::wire::code::OUTCOME_UNKNOWN as _;
fn f4856() { let _: &u64 = &quire_client::wire::code::OUTCOME_UNKNOWN; }
use quire_client::wire::code::LEADERSHIP_LOST as _;
fn f4858() { let _: &u64 = &quire_client::wire::code::LEADERSHIP_LOST; }
use quire_client::wire::code::NOT_LEADER_OLD as _;
fn f4860() { let _: &u64 = &quire_client::wire::code::NOT_LEADER_OLD; }
use quire_client::wire::code::LEADERSHIP_LOST_OLD as _;
fn f4862() { let _: &u64 = &quire_client::wire::code::LEADERSHIP_LOST_OLD; }
use quire_client::wire::code::is_outcome_unknown as _;
fn f4864(a0: u64) -> bool { quire_client::wire::code::is_outcome_unknown(a0) }
use quire_client::wire::code::NOT_LEADER_TEXT as _;
fn f4866() { let _: &&str = &quire_client::wire::code::NOT_LEADER_TEXT; }
use quire_client::wire::code::LEADERSHIP_LOST_TEXT as _;
fn f4868() { let _: &&str = &quire_client::wire::code::LEADERSHIP_LOST_TEXT; }
use quire_client::wire::code::NO_CLIENTS as _;
fn f4870() { let _: &&str = &quire_client::wire::code::NO_CLIENTS; }
use quire_client::wire::code::NO_DATABASE as _;
fn f4872() { let _: &&str = &quire_client::wire::code::NO_DATABASE; }
use quire_client::wire::code::MISSING_DATABASE as _;
fn f4874() { let _: &&str = &quire_client::wire::code::MISSING_DATABASE; }
use quire_client::wire::code::NO_STATEMENT as _;
fn f4876() { let _: &&str = &quire_client::wire::code::NO_STATEMENT; }
use quire_client::wire::code::ALREADY_OPEN as _;
fn f4878() { let _: &&str = &quire_client::wire::code::ALREADY_OPEN; }
use quire_client::wire::code::LOCKED as _;
fn f4880() { let _: &&str = &quire_client::wire::code::LOCKED; }
use quire_client::wire::code::MEMBERSHIP_BUSY as _;
fn f4882() { let _: &&str = &quire_client::wire::code::MEMBERSHIP_BUSY; }
use quire_client::wire::code::BIND_PARAMETERS as _;
fn f4884() { let _: &&str = &quire_client::wire::code::BIND_PARAMETERS; }
use quire_client::wire::code::NONEMPTY_TAIL as _;
fn f4886() { let _: &&str = &quire_client::wire::code::NONEMPTY_TAIL; }
use quire_client::wire::code::ROWS_YIELDED as _;
fn f4888() { let _: &&str = &quire_client::wire::code::ROWS_YIELDED; }
use quire_client::wire::code::EMPTY_STATEMENT as _;
fn f4890() { let _: &&str = &quire_client::wire::code::EMPTY_STATEMENT; }
use quire_client::wire::code::EXEC_FAILED as _;
fn f4892() { let _: &&str = &quire_client::wire::code::EXEC_FAILED; }
use quire_client::wire::code::INTERRUPTED as _;
fn f4894() { let _: &&str = &quire_client::wire::code::INTERRUPTED; }
use quire_client::wire::code::BAD_FORMAT as _;
fn f4896() { let _: &&str = &quire_client::wire::code::BAD_FORMAT; }
use quire_client::wire::code::BAD_CLUSTER_FORMAT as _;
fn f4898() { let _: &&str = &quire_client::wire::code::BAD_CLUSTER_FORMAT; }
use quire_client::wire::code::UNKNOWN_REQUEST as _;
fn f4900() { let _: &&str = &quire_client::wire::code::UNKNOWN_REQUEST; }
use quire_client::wire::code::UNKNOWN_SCHEMA as _;
fn f4902() { let _: &&str = &quire_client::wire::code::UNKNOWN_SCHEMA; }
use quire_client::wire::code::NO_SUCH_DATABASE as _;
fn f4904() { let _: &&str = &quire_client::wire::code::NO_SUCH_DATABASE; }
use quire_client::wire::code::INVALID_NAME as _;
fn f4906() { let _: &&str = &quire_client::wire::code::INVALID_NAME; }
use quire_client::wire::code::TOO_BIG_TEXT as _;
fn f4908() { let _: &&str = &quire_client::wire::code::TOO_BIG_TEXT; }
use quire_client::wire::code::BATCH_TOO_LONG as _;
fn f4910() { let _: &&str = &quire_client::wire::code::BATCH_TOO_LONG; }
use quire_client::wire::databases::DatabaseVersion as _;
use quire_client::wire::databases::CatalogAction as _;
use quire_client::wire::databases::ImportTarget as _;
use quire_client::wire::databases::ImportAction as _;
use quire_client::wire::databases::Schedule as _;
use quire_client::wire::databases::ScheduleStatus as _;
use quire_client::wire::databases::ScheduleAction as _;
use quire_client::wire::error::Answer as _;
use quire_client::wire::error::WireError as _;
use quire_client::wire::files::FILES_BYTES_MAX as _;
fn f4921() { let _: &u64 = &quire_client::wire::files::FILES_BYTES_MAX; }
use quire_client::wire::files::put_files_head as _;
fn f4923(a0: &mut bytes::BytesMut, a1: &[(&[u8], u64)]) -> Result<(), quire_client::wire::WireError> { quire_client::wire::files::put_files_head(a0, a1) }
use quire_client::wire::files::put_file_head as _;
fn f4925(a0: &mut bytes::BytesMut, a1: &[u8], a2: u64) { quire_client::wire::files::put_file_head(a0, a1, a2) }
use quire_client::wire::files::FilesPiece as _;
use quire_client::wire::files::FilesDecoder as _;
use quire_client::wire::frame::Header as _;
use quire_client::wire::frame::Frame as _;
use quire_client::wire::frame::FrameDecoder as _;
use quire_client::wire::pull::Revision as _;
fn f4932(it: quire_client::wire::pull::Revision) { let _: &u64 = &it.history; }
fn f4933(it: quire_client::wire::pull::Revision) { let _: &u64 = &it.version; }
fn f4934(it: quire_client::wire::pull::Revision) { let _: &u128 = &it.digest; }
fn f4935(it: quire_client::wire::pull::Revision) { let quire_client::wire::pull::Revision { history: _, version: _, digest: _ } = it; }
fn f4936(a0: &str) -> Option<quire_client::wire::pull::Revision> { <quire_client::wire::pull::Revision>::parse(a0) }
fn f4937() where quire_client::wire::pull::Revision: std::fmt::Display {}
fn f4938() where quire_client::wire::pull::Revision: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f4939() where quire_client::wire::pull::Revision: Send + Sync {}
use quire_client::wire::pull::PullRequest as _;
fn f4941(it: quire_client::wire::pull::PullRequest) { let _: &String = &it.server_revision; }
fn f4942(it: quire_client::wire::pull::PullRequest) { let _: &String = &it.client_revision; }
fn f4943(it: quire_client::wire::pull::PullRequest) { let _: &u32 = &it.wait_ms; }
fn f4944(it: quire_client::wire::pull::PullRequest) { let _: &bytes::Bytes = &it.page_selector; }
fn f4945(it: quire_client::wire::pull::PullRequest) { let _: &String = &it.query_selector; }
fn f4946(it: quire_client::wire::pull::PullRequest) { let quire_client::wire::pull::PullRequest { server_revision: _, client_revision: _, wait_ms: _, page_selector: _, query_selector: _ } = it; }
fn f4948() where quire_client::wire::pull::PullRequest: Send + Sync {}
use quire_client::wire::pull::PullHeader as _;
fn f4950(it: quire_client::wire::pull::PullHeader) { let _: &String = &it.revision; }
fn f4951(it: quire_client::wire::pull::PullHeader) { let _: &u64 = &it.page_count; }
fn f4952(it: quire_client::wire::pull::PullHeader) { let _: &Option<()> = &it.raw; }
fn f4953(it: quire_client::wire::pull::PullHeader) { let _: &i32 = &it.protocol; }
fn f4954(it: quire_client::wire::pull::PullHeader) { let quire_client::wire::pull::PullHeader { revision: _, page_count: _, raw: _, protocol: _ } = it; }
fn f4956() where quire_client::wire::pull::PullHeader: Send + Sync {}
use quire_client::wire::pull::PulledPage as _;
fn f4958(it: quire_client::wire::pull::PulledPage) { let _: &u64 = &it.index; }
fn f4959(it: quire_client::wire::pull::PulledPage) { let _: &bytes::Bytes = &it.content; }
fn f4960(it: quire_client::wire::pull::PulledPage) { let quire_client::wire::pull::PulledPage { index: _, content: _ } = it; }
fn f4962() where quire_client::wire::pull::PulledPage: Send + Sync {}
use quire_client::wire::request::kind as _;
use quire_client::wire::request::HELLO_FOLLOWER_READS as _;
fn f4965() { let _: &u64 = &quire_client::wire::request::HELLO_FOLLOWER_READS; }
use quire_client::wire::request::HELLO_NO_TIME_LIMIT as _;
fn f4967() { let _: &u64 = &quire_client::wire::request::HELLO_NO_TIME_LIMIT; }
use quire_client::wire::request::HELLO_NO_CREATE as _;
fn f4969() { let _: &u64 = &quire_client::wire::request::HELLO_NO_CREATE; }
use quire_client::wire::request::DIGEST_DEEP as _;
fn f4971() { let _: &u64 = &quire_client::wire::request::DIGEST_DEEP; }
use quire_client::wire::request::BatchItem as _;
use quire_client::wire::request::Request as _;
use quire_client::wire::request::ReadLevel as _;
use quire_client::wire::request::Role as _;
use quire_client::wire::response::kind as _;
use quire_client::wire::response::DIGEST_HEALTHY as _;
fn f4978() { let _: &u64 = &quire_client::wire::response::DIGEST_HEALTHY; }
use quire_client::wire::response::DIGEST_DAMAGED as _;
fn f4980() { let _: &u64 = &quire_client::wire::response::DIGEST_DAMAGED; }
use quire_client::wire::response::Dialect as _;
use quire_client::wire::response::NodeInfo as _;
use quire_client::wire::response::File as _;
use quire_client::wire::response::Digest as _;
use quire_client::wire::response::NEVER_MS as _;
fn f4986() { let _: &u64 = &quire_client::wire::response::NEVER_MS; }
use quire_client::wire::response::UNKNOWN as _;
fn f4988() { let _: &u64 = &quire_client::wire::response::UNKNOWN; }
use quire_client::wire::response::StatusMember as _;
use quire_client::wire::response::Status as _;
use quire_client::wire::response::Response as _;
use quire_client::wire::rows::End as _;
use quire_client::wire::rows::Batch as _;
use quire_client::wire::rows::RowsEncoder as _;
use quire_client::wire::rows::Step as _;
use quire_client::wire::rows::RowsDecoder as _;
use quire_client::wire::schema::SchemaNode as _;
use quire_client::wire::schema::SchemaStatus as _;
use quire_client::wire::sessions::SESSION_RUNNING as _;
fn f5000() { let _: &u64 = &quire_client::wire::sessions::SESSION_RUNNING; }
use quire_client::wire::sessions::SESSION_NO_TIME_LIMIT as _;
fn f5002() { let _: &u64 = &quire_client::wire::sessions::SESSION_NO_TIME_LIMIT; }
use quire_client::wire::sessions::SESSION_MEMBER as _;
fn f5004() { let _: &u64 = &quire_client::wire::sessions::SESSION_MEMBER; }
use quire_client::wire::sessions::ENDED_CONNECTION as _;
fn f5006() { let _: &u64 = &quire_client::wire::sessions::ENDED_CONNECTION; }
use quire_client::wire::sessions::ENDED_STATEMENT as _;
fn f5008() { let _: &u64 = &quire_client::wire::sessions::ENDED_STATEMENT; }
use quire_client::wire::sessions::ENDED_TRANSACTION as _;
fn f5010() { let _: &u64 = &quire_client::wire::sessions::ENDED_TRANSACTION; }
use quire_client::wire::sessions::STATEMENT_STOPPING as _;
fn f5012() { let _: &u64 = &quire_client::wire::sessions::STATEMENT_STOPPING; }
use quire_client::wire::sessions::SessionInfo as _;
use quire_client::wire::sessions::Sessions as _;
use quire_client::wire::value::Declared as _;
use quire_client::wire::value::BadParameter as _;
use quire_client::wire::value::Params as _;
use quire_client::wire::value::ParamsIter as _;
fn f5019<'o, 's>(a0: &'s quire_client::wire::value::ParamsIter<'o>) -> usize { <quire_client::wire::value::ParamsIter<'o>>::left(a0) }
use quire_client::wire::value::Text as _;
use quire_client::wire::value::Value as _;
use quire_client::wire::value::ValueRef as _;
use quire_events::persistence::provider_tests::Subject as _;
fn f5024(it: quire_events::persistence::provider_tests::Subject) { let _: &std::sync::Arc<dyn quire_events::persistence::Provider> = &it.provider; }
fn f5025(it: quire_events::persistence::provider_tests::Subject) { let _: &Option<std::sync::Arc<dyn quire_events::persistence::Provider>> = &it.twin; }
fn f5026(it: quire_events::persistence::provider_tests::Subject) { let _: &std::time::Duration = &it.timeout; }
fn f5027(it: quire_events::persistence::provider_tests::Subject) { let quire_events::persistence::provider_tests::Subject { provider: _, twin: _, timeout: _ } = it; }
fn f5028(a0: std::sync::Arc<dyn quire_events::persistence::Provider>) -> quire_events::persistence::provider_tests::Subject { <quire_events::persistence::provider_tests::Subject>::new(a0) }
fn f5029() where quire_events::persistence::provider_tests::Subject: Clone {}
fn f5030() where quire_events::persistence::provider_tests::Subject: Send + Sync {}
use quire_events::persistence::provider_tests::Case as _;
fn f5032(it: quire_events::persistence::provider_tests::Case) { let _: &u32 = &it.number; }
fn f5033(it: quire_events::persistence::provider_tests::Case) { let _: &&'static str = &it.name; }
async fn f5034<'s>(a0: &'s quire_events::persistence::provider_tests::Case, a1: &quire_events::persistence::provider_tests::Subject) -> Result<(), String> { <quire_events::persistence::provider_tests::Case>::run(a0, a1).await }
fn f5035() where quire_events::persistence::provider_tests::Case: Clone + Copy + std::fmt::Debug {}
fn f5036() where quire_events::persistence::provider_tests::Case: Send + Sync {}
use quire_events::persistence::provider_tests::cases as _;
fn f5038() -> Vec<quire_events::persistence::provider_tests::Case> { quire_events::persistence::provider_tests::cases() }
use quire_events::persistence::provider_tests::run_all as _;
async fn f5040(a0: &quire_events::persistence::provider_tests::Subject) -> Result<(), String> { quire_events::persistence::provider_tests::run_all(a0).await }
use quire_events::persistence::sql::AggregateDriver as _;
fn f5042<'s, X: quire_events::persistence::sql::AggregateDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::AggregateMetaData) -> quire_events::db::Statement { <X as quire_events::persistence::sql::AggregateDriver>::insert_aggregate_meta_data(a0, a1, a2) }
fn f5043<'s, X: quire_events::persistence::sql::AggregateDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::AggregateMetaData) -> quire_events::db::Statement { <X as quire_events::persistence::sql::AggregateDriver>::update_aggregate_meta_data(a0, a1, a2) }
fn f5044<'s, X: quire_events::persistence::sql::AggregateDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::AggregateMetaData) -> quire_events::db::Statement { <X as quire_events::persistence::sql::AggregateDriver>::select_aggregate_meta_data(a0, a1, a2) }
struct f5045<X>(X); impl<X> quire_events::persistence::sql::AggregateDriver for f5045<X> where Self: Sized {  }
use quire_events::persistence::sql::Driver as _;
async fn f5047<'s, X: quire_events::persistence::sql::Driver>(a0: &'s X, a1: &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError> { <X as quire_events::persistence::sql::Driver>::is_compatible_with(a0, a1).await }
async fn f5048<'s, X: quire_events::persistence::sql::Driver>(a0: &'s X, a1: &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError> { <X as quire_events::persistence::sql::Driver>::create_schema(a0, a1).await }
async fn f5049<'s, X: quire_events::persistence::sql::Driver>(a0: &'s X, a1: &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError> { <X as quire_events::persistence::sql::Driver>::drop_schema(a0, a1).await }
struct f5050<X>(X); #[quire_events::async_trait] impl<X> quire_events::persistence::sql::Driver for f5050<X> where Self: quire_events::persistence::sql::LockDriver + quire_events::persistence::sql::AggregateDriver + quire_events::persistence::sql::EventDriver + quire_events::persistence::sql::OffsetDriver + quire_events::persistence::sql::ProcessDriver + quire_events::persistence::sql::QueueDriver + Send + Sync + 'static { async fn is_compatible_with (&self, db : &dyn quire_events::db::Database) -> Result<(), quire_events::db::DbError>  { panic!() } }
use quire_events::persistence::sql::EventDriver as _;
fn f5052<'s, X: quire_events::persistence::sql::EventDriver>(a0: &'s X, a1: &quire_events::log::LogTable, a2: u64) -> quire_events::db::Statement { <X as quire_events::persistence::sql::EventDriver>::update_next_offset(a0, a1, a2) }
fn f5053<'s, X: quire_events::persistence::sql::EventDriver>(a0: &'s X, a1: &quire_events::log::LogTable, a2: &quire_events::persistence::Envelope, a3: u64) -> Vec<quire_events::db::Statement> { <X as quire_events::persistence::sql::EventDriver>::insert_event(a0, a1, a2, a3) }
fn f5054<'s, X: quire_events::persistence::sql::EventDriver>(a0: &'s X, a1: &quire_events::log::LogTable) -> quire_events::db::Statement { <X as quire_events::persistence::sql::EventDriver>::select_next_event_offset(a0, a1) }
fn f5055<'s, X: quire_events::persistence::sql::EventDriver>(a0: &'s X, a1: &quire_events::log::LogTable, a2: &str) -> quire_events::db::Statement { <X as quire_events::persistence::sql::EventDriver>::select_offset_by_message_id(a0, a1, a2) }
fn f5056<'s, X: quire_events::persistence::sql::EventDriver>(a0: &'s X, a1: &quire_events::log::LogTable, a2: &quire_events::log::Filter, a3: &quire_events::log::Window) -> quire_events::db::Statement { <X as quire_events::persistence::sql::EventDriver>::select_events(a0, a1, a2, a3) }
fn f5057<'s, X: quire_events::persistence::sql::EventDriver>(a0: &'s X, a1: quire_events::db::Row) -> Result<quire_events::persistence::Event, quire_events::persistence::Error> { <X as quire_events::persistence::sql::EventDriver>::scan_event(a0, a1) }
struct f5058<X>(X); impl<X> quire_events::persistence::sql::EventDriver for f5058<X> where Self: Sized {  }
use quire_events::persistence::sql::LockDriver as _;
struct f5061<X>(X); #[quire_events::async_trait] impl<X> quire_events::persistence::sql::LockDriver for f5061<X> where Self: Sized {  }
use quire_events::persistence::sql::OffsetDriver as _;
fn f5063<'s, X: quire_events::persistence::sql::OffsetDriver>(a0: &'s X, a1: &str, a2: &str) -> quire_events::db::Statement { <X as quire_events::persistence::sql::OffsetDriver>::load_offset(a0, a1, a2) }
fn f5064<'s, X: quire_events::persistence::sql::OffsetDriver>(a0: &'s X, a1: quire_events::db::Dialect, a2: &str, a3: &str, a4: u64, a5: u64) -> Result<Vec<quire_events::db::Statement>, quire_events::db::DbError> { <X as quire_events::persistence::sql::OffsetDriver>::update_offset(a0, a1, a2, a3, a4, a5) }
struct f5065<X>(X); impl<X> quire_events::persistence::sql::OffsetDriver for f5065<X> where Self: Sized {  }
use quire_events::persistence::sql::ProcessDriver as _;
fn f5067<'s, X: quire_events::persistence::sql::ProcessDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::ProcessInstance) -> quire_events::db::Statement { <X as quire_events::persistence::sql::ProcessDriver>::insert_process_instance(a0, a1, a2) }
fn f5068<'s, X: quire_events::persistence::sql::ProcessDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::ProcessInstance) -> quire_events::db::Statement { <X as quire_events::persistence::sql::ProcessDriver>::update_process_instance(a0, a1, a2) }
fn f5069<'s, X: quire_events::persistence::sql::ProcessDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::ProcessInstance) -> quire_events::db::Statement { <X as quire_events::persistence::sql::ProcessDriver>::delete_process_instance(a0, a1, a2) }
fn f5070<'s, X: quire_events::persistence::sql::ProcessDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::ProcessInstance) -> quire_events::db::Statement { <X as quire_events::persistence::sql::ProcessDriver>::select_process_instance(a0, a1, a2) }
struct f5071<X>(X); impl<X> quire_events::persistence::sql::ProcessDriver for f5071<X> where Self: Sized {  }
use quire_events::persistence::sql::QueueDriver as _;
fn f5073<'s, X: quire_events::persistence::sql::QueueDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::QueueMessage) -> quire_events::db::Statement { <X as quire_events::persistence::sql::QueueDriver>::insert_queue_message(a0, a1, a2) }
fn f5074<'s, X: quire_events::persistence::sql::QueueDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::QueueMessage) -> quire_events::db::Statement { <X as quire_events::persistence::sql::QueueDriver>::update_queue_message(a0, a1, a2) }
fn f5075<'s, X: quire_events::persistence::sql::QueueDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::QueueMessage) -> quire_events::db::Statement { <X as quire_events::persistence::sql::QueueDriver>::delete_queue_message(a0, a1, a2) }
fn f5076<'s, X: quire_events::persistence::sql::QueueDriver>(a0: &'s X, a1: &str, a2: &quire_events::persistence::ProcessInstance) -> quire_events::db::Statement { <X as quire_events::persistence::sql::QueueDriver>::delete_queue_timeout_messages_by_process_instance(a0, a1, a2) }
fn f5077<'s, X: quire_events::persistence::sql::QueueDriver>(a0: &'s X, a1: &str, a2: usize) -> quire_events::db::Statement { <X as quire_events::persistence::sql::QueueDriver>::select_queue_messages(a0, a1, a2) }
fn f5078<'s, X: quire_events::persistence::sql::QueueDriver>(a0: &'s X, a1: quire_events::db::Row) -> Result<quire_events::persistence::QueueMessage, quire_events::persistence::Error> { <X as quire_events::persistence::sql::QueueDriver>::scan_queue_message(a0, a1) }
struct f5079<X>(X); impl<X> quire_events::persistence::sql::QueueDriver for f5079<X> where Self: Sized {  }
use quire_events::persistence::sql::SqlProvider as _;
use quire_events::projections::admin::Status as _;
fn f5082(it: quire_events::projections::admin::Status) { let _: &String = &it.name; }
fn f5083(it: quire_events::projections::admin::Status) { let _: &String = &it.stream; }
fn f5084(it: quire_events::projections::admin::Status) { let _: &Option<String> = &it.aggregate_type; }
fn f5085(it: quire_events::projections::admin::Status) { let _: &u64 = &it.head; }
fn f5086(it: quire_events::projections::admin::Status) { let _: &quire_events::projections::admin::Generation = &it.active; }
fn f5087(it: quire_events::projections::admin::Status) { let _: &Option<quire_events::projections::admin::Generation> = &it.building; }
fn f5088(it: quire_events::projections::admin::Status) { let quire_events::projections::admin::Status { name: _, stream: _, aggregate_type: _, head: _, active: _, building: _ } = it; }
fn f5089() where quire_events::projections::admin::Status: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f5090() where quire_events::projections::admin::Status: Send + Sync {}
use quire_events::projections::admin::Generation as _;
fn f5092(it: quire_events::projections::admin::Generation) { let _: &u64 = &it.number; }
fn f5093(it: quire_events::projections::admin::Generation) { let _: &u64 = &it.position; }
fn f5094(it: quire_events::projections::admin::Generation) { let _: &u64 = &it.lag; }
fn f5095(it: quire_events::projections::admin::Generation) { let _: &u64 = &it.failed; }
fn f5096(it: quire_events::projections::admin::Generation) { let quire_events::projections::admin::Generation { number: _, position: _, lag: _, failed: _ } = it; }
fn f5097() where quire_events::projections::admin::Generation: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f5098() where quire_events::projections::admin::Generation: Send + Sync {}
use quire_events::projections::admin::Failure as _;
fn f5100(it: quire_events::projections::admin::Failure) { let _: &u64 = &it.generation; }
fn f5101(it: quire_events::projections::admin::Failure) { let _: &String = &it.aggregate_id; }
fn f5102(it: quire_events::projections::admin::Failure) { let _: &u64 = &it.position; }
fn f5103(it: quire_events::projections::admin::Failure) { let _: &String = &it.error; }
fn f5104(it: quire_events::projections::admin::Failure) { let quire_events::projections::admin::Failure { generation: _, aggregate_id: _, position: _, error: _ } = it; }
fn f5105() where quire_events::projections::admin::Failure: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f5106() where quire_events::projections::admin::Failure: Send + Sync {}
use quire_events::projections::admin::list as _;
async fn f5108(a0: &dyn quire_events::db::Database) -> Result<Vec<quire_events::projections::admin::Status>, quire_events::projections::Error> { quire_events::projections::admin::list(a0).await }
use quire_events::projections::admin::list_reactors as _;
async fn f5110(a0: &dyn quire_events::db::Database) -> Result<Vec<quire_events::projections::admin::Status>, quire_events::projections::Error> { quire_events::projections::admin::list_reactors(a0).await }
use quire_events::projections::admin::status as _;
async fn f5112(a0: &dyn quire_events::db::Database, a1: &str) -> Result<quire_events::projections::admin::Status, quire_events::projections::Error> { quire_events::projections::admin::status(a0, a1).await }
use quire_events::projections::admin::poison as _;
async fn f5114(a0: &dyn quire_events::db::Database, a1: &str) -> Result<Vec<quire_events::poison::Poison>, quire_events::projections::Error> { quire_events::projections::admin::poison(a0, a1).await }
use quire_events::projections::admin::retry_event as _;
async fn f5116(a0: &dyn quire_events::db::Database, a1: &str, a2: u64) -> Result<(), quire_events::projections::Error> { quire_events::projections::admin::retry_event(a0, a1, a2).await }
use quire_events::projections::admin::skip as _;
async fn f5118(a0: &dyn quire_events::db::Database, a1: &str, a2: u64, a3: &str) -> Result<(), quire_events::projections::Error> { quire_events::projections::admin::skip(a0, a1, a2, a3).await }
use quire_events::projections::admin::failures as _;
async fn f5120(a0: &dyn quire_events::db::Database, a1: &str) -> Result<Vec<quire_events::projections::admin::Failure>, quire_events::projections::Error> { quire_events::projections::admin::failures(a0, a1).await }
use quire_events::projections::admin::retry as _;
async fn f5122(a0: &dyn quire_events::db::Database, a1: &str, a2: Option<&str>) -> Result<u64, quire_events::projections::Error> { quire_events::projections::admin::retry(a0, a1, a2).await }
use quire_events::projections::admin::reset as _;
async fn f5124(a0: &dyn quire_events::db::Database, a1: &str) -> Result<u64, quire_events::projections::Error> { quire_events::projections::admin::reset(a0, a1).await }
use quire_events::projections::admin::rebuild as _;
async fn f5126(a0: &dyn quire_events::db::Database, a1: &str) -> Result<u64, quire_events::projections::Error> { quire_events::projections::admin::rebuild(a0, a1).await }
use quire_store::log::repair::Examined as _;
fn f5128(a0: quire_store::log::repair::Repaired) { let _: quire_store::log::repair::Examined = quire_store::log::repair::Examined::Done { 0: a0 }; }
fn f5129(a0: Box<quire_store::log::repair::Gap>) { let _: quire_store::log::repair::Examined = quire_store::log::repair::Examined::Needs { 0: a0 }; }
fn f5130() { let _: quire_store::log::repair::Examined = quire_store::log::repair::Examined::Unprovable {  }; }
fn f5131(it: quire_store::log::repair::Examined) { use quire_store::log::repair::Examined as E; match it { E::Done { .. } | E::Needs { .. } | E::Unprovable { .. } => {} } }
fn f5132() where quire_store::log::repair::Examined: Send + Sync {}
use quire_store::log::repair::Repaired as _;
fn f5134(it: quire_store::log::repair::Repaired) { let _: &String = &it.what; }
fn f5135(it: quire_store::log::repair::Repaired) { let _: &String = &it.kept; }
fn f5136(it: quire_store::log::repair::Repaired) { let quire_store::log::repair::Repaired { what: _, kept: _ } = it; }
fn f5137() where quire_store::log::repair::Repaired: std::fmt::Debug {}
fn f5138() where quire_store::log::repair::Repaired: Send + Sync {}
use quire_store::log::repair::Gap as _;
fn f5140<'s>(a0: &'s quire_store::log::repair::Gap) -> std::ops::Range<u64> { <quire_store::log::repair::Gap>::needs(a0) }
fn f5141<'s>(a0: &'s quire_store::log::repair::Gap) -> usize { <quire_store::log::repair::Gap>::bytes_lost(a0) }
fn f5142<'s>(a0: &'s quire_store::log::repair::Gap, a1: &dyn quire_disk::Disk, a2: &[quire_store::log::Entry]) -> std::io::Result<Option<quire_store::log::repair::Repaired>> { <quire_store::log::repair::Gap>::repair(a0, a1, a2) }
fn f5143() where quire_store::log::repair::Gap: Send + Sync {}
use quire_store::log::repair::examine as _;
fn f5145(a0: &dyn quire_disk::Disk, a1: u64, a2: u64) -> Result<quire_store::log::repair::Examined, quire_store::log::LogError> { quire_store::log::repair::examine(a0, a1, a2) }
use quire_store::log::repair::newest_membership as _;
fn f5147(a0: &dyn quire_disk::Disk) -> Result<Option<quire_store::log::Entry>, quire_store::log::LogError> { quire_store::log::repair::newest_membership(a0) }
use quire_store::log::repair::readable as _;
fn f5149(a0: &dyn quire_disk::Disk, a1: std::ops::Range<u64>, a2: usize) -> Result<Vec<quire_store::log::Entry>, quire_store::log::LogError> { quire_store::log::repair::readable(a0, a1, a2) }
use quire_store::log::repair::set_aside as _;
fn f5151(a0: &dyn quire_disk::Disk) -> std::io::Result<()> { quire_store::log::repair::set_aside(a0) }
use quire::backup::archive::Backup as _;
use quire::backup::archive::add as _;
use quire::backup::archive::backups as _;
use quire::backup::archive::databases as _;
use quire::cli::ask::ListedMember as _;
fn f5157(it: quire::cli::ask::ListedMember) { let _: &u64 = &it.id; }
fn f5158(it: quire::cli::ask::ListedMember) { let _: &String = &it.address; }
fn f5159(it: quire::cli::ask::ListedMember) { let quire::cli::ask::ListedMember { id: _, address: _ } = it; }
fn f5160() where quire::cli::ask::ListedMember: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f5161() where quire::cli::ask::ListedMember: Send + Sync {}
use quire::cli::ask::leader as _;
async fn f5163(a0: &str, a1: std::time::Duration) -> Result<Option<quire::cli::ask::ListedMember>, quire_client::DriverError> { quire::cli::ask::leader(a0, a1).await }
use quire::cli::ask::status as _;
async fn f5165(a0: &str, a1: std::time::Duration) -> Result<quire_client::Status, quire_client::DriverError> { quire::cli::ask::status(a0, a1).await }
use quire::cli::ask::members as _;
async fn f5167(a0: &str, a1: std::time::Duration) -> Result<Vec<quire::cli::ask::ListedMember>, quire_client::DriverError> { quire::cli::ask::members(a0, a1).await }
use quire::cli::ask::Member as _;
use quire::member::session::WAITED_TOO_LONG as _;
fn f5170() { let _: &&str = &quire::member::session::WAITED_TOO_LONG; }
use quire::member::session::Answer as _;
fn f5172<S>(a0: quire::sqlite::Ran, a1: S) { let _: quire::member::session::Answer<S> = quire::member::session::Answer::Done { 0: a0, 1: a1 }; }
fn f5173<S>(a0: S) { let _: quire::member::session::Answer<S> = quire::member::session::Answer::More { 0: a0 }; }
fn f5174<S>(it: quire::member::session::Answer<S>) { use quire::member::session::Answer as E; match it { E::Done { .. } | E::More { .. } => {} } }
fn f5175<S>(a0: quire::member::session::Answer<S>) -> S { <quire::member::session::Answer<S>>::into_sink(a0) }
fn f5176<'s, S>(a0: &'s quire::member::session::Answer<S>) -> &'s S { <quire::member::session::Answer<S>>::sink(a0) }
use quire::member::session::Session as _;
use quire::node::hosted::new_id as _;
fn f5179() -> quire_base::NodeId { quire::node::hosted::new_id() }
use quire::node::hosted::HostDir as _;
fn f5181(a0: impl Into<std::path::PathBuf>) -> quire::node::hosted::HostDir { <quire::node::hosted::HostDir>::new(a0) }
fn f5182<'s>(a0: &'s quire::node::hosted::HostDir) -> &'s std::path::Path { <quire::node::hosted::HostDir>::path(a0) }
fn f5183<'s>(a0: &'s quire::node::hosted::HostDir, a1: quire_base::NodeId, a2: &str) -> quire_config::Config { <quire::node::hosted::HostDir>::config(a0, a1, a2) }
async fn f5184<'s>(a0: &'s quire::node::hosted::HostDir, a1: quire_config::Config, a2: quire::server::Listener, a3: std::sync::Arc<dyn quire_client::Dial>) -> Result<quire::node::Node, quire::node::NodeError> { <quire::node::hosted::HostDir>::start(a0, a1, a2, a3).await }
fn f5185<'s>(a0: &'s quire::node::hosted::HostDir, a1: &[quire_base::MemberInfo]) -> Result<(), quire::node::NodeError> { <quire::node::hosted::HostDir>::recover(a0, a1) }
fn f5186<'s>(a0: &'s quire::node::hosted::HostDir) -> Result<Option<quire_store::log::LogId>, quire::node::NodeError> { <quire::node::hosted::HostDir>::last_entry(a0) }
fn f5187() where quire::node::hosted::HostDir: Clone + std::fmt::Debug {}
fn f5188() where quire::node::hosted::HostDir: Send + Sync {}
use quire::node::security::SECRET_FILE as _;
fn f5190() { let _: &&str = &quire::node::security::SECRET_FILE; }
use quire::node::security::CONTROL_SOCKET as _;
use quire::node::security::connect_control as _;
use quire::node::config::local as _;
use quire::node::config::Config as _;
use quire::node::config::PeerTls as _;
use quire::node::config::Hosted as _;
use quire::node::config::MemberSettings as _;
use quire::node::config::Roles as _;
use quire::node::config::Schema as _;
use quire::node::config::WhenBehind as _;
use quire::node::config::Timeouts as _;
use quire::node::config::Limits as _;
use quire::node::config::Log as _;
use quire::node::config::LogFormat as _;
use quire::node::config::ConfigError as _;
use quire::node::config::Override as _;
use quire::node::config::Member as _;
use quire::node::offline::Offline as _;
fn f5209(it: quire::node::offline::Offline) { let _: &quire::raft::membership::Members = &it.members; }
fn f5210(it: quire::node::offline::Offline) { let _: &std::collections::BTreeMap<String, u64> = &it.databases; }
fn f5211(a0: &std::path::Path) -> Result<quire::node::offline::Offline, quire::node::NodeError> { <quire::node::offline::Offline>::open(a0) }
fn f5212(a0: std::sync::Arc<dyn quire_disk::Disk>) -> Result<quire::node::offline::Offline, quire::node::NodeError> { <quire::node::offline::Offline>::look_at(a0) }
fn f5213<'s>(a0: &'s quire::node::offline::Offline) -> quire_base::NodeId { <quire::node::offline::Offline>::node(a0) }
fn f5214<'s>(a0: &'s quire::node::offline::Offline) -> &'s str { <quire::node::offline::Offline>::address(a0) }
fn f5215<'s>(a0: &'s quire::node::offline::Offline) -> u64 { <quire::node::offline::Offline>::cluster(a0) }
fn f5216<'s>(a0: &'s quire::node::offline::Offline) -> Option<quire_store::log::LogId> { <quire::node::offline::Offline>::last(a0) }
fn f5217<'s>(a0: &'s quire::node::offline::Offline) -> Option<quire_store::log::LogId> { <quire::node::offline::Offline>::committed(a0) }
fn f5218(a0: quire::node::offline::Offline, a1: &dyn quire_base::Randomness) -> Result<String, quire::node::NodeError> { <quire::node::offline::Offline>::take_over(a0, a1) }
fn f5219() where quire::node::offline::Offline: Send + Sync {}
use quire::node::offline::open_at_rest as _;
fn f5221(a0: &std::path::Path) -> Result<std::sync::Arc<dyn quire_disk::Disk>, quire::node::NodeError> { quire::node::offline::open_at_rest(a0) }
use quire::node::salvage::Salvaged as _;
fn f5223(it: quire::node::salvage::Salvaged) { let _: &String = &it.name; }
fn f5224(it: quire::node::salvage::Salvaged) { let _: &quire_store::pages::PageNo = &it.pages; }
fn f5225(it: quire::node::salvage::Salvaged) { let _: &usize = &it.page_size; }
fn f5226(it: quire::node::salvage::Salvaged) { let _: &Option<String> = &it.lost; }
fn f5227<'s>(a0: &'s quire::node::salvage::Salvaged, a1: quire_store::pages::PageNo, a2: &mut [u8]) -> Result<bool, quire::node::NodeError> { <quire::node::salvage::Salvaged>::read(a0, a1, a2) }
fn f5228() where quire::node::salvage::Salvaged: Send + Sync {}
use quire::node::salvage::open as _;
fn f5230(a0: &std::path::Path) -> Result<Vec<quire::node::salvage::Salvaged>, quire::node::NodeError> { quire::node::salvage::open(a0) }
use quire::raft::machine::Machine as _;
fn f5232<'s>(a0: &'s quire::raft::machine::Machine) -> &'s quire_base::Worker { <quire::raft::machine::Machine>::worker(a0) }
fn f5233<'s>(a0: &'s quire::raft::machine::Machine) { <quire::raft::machine::Machine>::open_views(a0) }
async fn f5234<'s>(a0: &'s quire::raft::machine::Machine, a1: std::sync::Arc<quire_store::pages::Store>, a2: bool) -> std::io::Result<()> { <quire::raft::machine::Machine>::catch_up_blocking(a0, a1, a2).await }
fn f5237() where quire::raft::machine::Machine: Clone {}
fn f5238() where quire::raft::machine::Machine: Send + Sync {}
use quire::raft::machine::replay as _;
fn f5240(a0: &quire_store::pages::Catalog, a1: &quire_store::log::Entry) -> std::io::Result<()> { quire::raft::machine::replay(a0, a1) }
use quire::raft::machine::purge as _;
fn f5242(a0: &quire_store::log::Log, a1: quire_store::log::LogId) -> std::io::Result<()> { quire::raft::machine::purge(a0, a1) }
use quire::raft::machine::applied_members as _;
fn f5244(a0: &quire_store::pages::Catalog) -> Vec<quire_base::MemberInfo> { quire::raft::machine::applied_members(a0) }
use quire::raft::promises::Promise as _;
fn f5246(it: quire::raft::promises::Promise) { let _: &u64 = &it.term; }
fn f5247(it: quire::raft::promises::Promise) { let _: &u64 = &it.entries; }
fn f5248(it: quire::raft::promises::Promise) { let quire::raft::promises::Promise { term: _, entries: _ } = it; }
fn f5249() { let _: usize = <quire::raft::promises::Promise>::BYTES; }
fn f5250(a0: &quire_store::log::LogState) -> quire::raft::promises::Promise { <quire::raft::promises::Promise>::of(a0) }
fn f5251(a0: quire::raft::promises::Promise, a1: &mut impl bytes::BufMut) { <quire::raft::promises::Promise>::put(a0, a1) }
fn f5252(a0: &mut impl bytes::Buf) -> quire::raft::promises::Promise { <quire::raft::promises::Promise>::take(a0) }
fn f5253() where quire::raft::promises::Promise: Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord {}
fn f5254() where quire::raft::promises::Promise: Send + Sync {}
use quire::raft::promises::Silent as _;
fn f5256(it: quire::raft::promises::Silent) { let _: &quire_base::NodeId = &it.0; }
fn f5257(it: quire::raft::promises::Silent) { let quire::raft::promises::Silent { 0: _ } = it; }
fn f5258() where quire::raft::promises::Silent: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f5259() where quire::raft::promises::Silent: Send + Sync {}
use quire::raft::promises::TermTooHigh as _;
fn f5261() where quire::raft::promises::TermTooHigh: Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f5262() where quire::raft::promises::TermTooHigh: Send + Sync {}
use quire::raft::promises::Promises as _;
fn f5264<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_store::log::Log) { <quire::raft::promises::Promises>::keep(a0, a1) }
fn f5265<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_base::NodeId, a2: quire::raft::promises::Promise) { <quire::raft::promises::Promises>::note(a0, a1, a2) }
fn f5266<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_base::NodeId) -> quire::raft::promises::Promise { <quire::raft::promises::Promises>::of(a0, a1) }
fn f5267<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_base::NodeId) { <quire::raft::promises::Promises>::release(a0, a1) }
fn f5268<'s>(a0: &'s quire::raft::promises::Promises, a1: &[quire_base::MemberInfo]) { <quire::raft::promises::Promises>::learn(a0, a1) }
fn f5269<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_base::NodeId) -> bytes::Bytes { <quire::raft::promises::Promises>::encode(a0, a1) }
fn f5270<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_base::NodeId, a2: &[u8]) { <quire::raft::promises::Promises>::take_in(a0, a1, a2) }
fn f5271<'s>(a0: &'s quire::raft::promises::Promises, a1: u64) -> Result<(), quire::raft::promises::TermTooHigh> { <quire::raft::promises::Promises>::check_term(a0, a1) }
fn f5272<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_base::NodeId, a2: quire::raft::promises::Promise) -> Result<(), quire::raft::promises::Silent> { <quire::raft::promises::Promises>::hear(a0, a1, a2) }
fn f5273<'s>(a0: &'s quire::raft::promises::Promises, a1: quire_base::NodeId) -> Result<(), quire::raft::promises::Silent> { <quire::raft::promises::Promises>::check(a0, a1) }
fn f5274<'s>(a0: &'s quire::raft::promises::Promises) -> bool { <quire::raft::promises::Promises>::is_silent(a0) }
fn f5275<'s>(a0: &'s quire::raft::promises::Promises) { <quire::raft::promises::Promises>::fall_silent(a0) }
fn f5276<'s>(a0: &'s quire::raft::promises::Promises) { <quire::raft::promises::Promises>::end_silence(a0) }
async fn f5277<'s>(a0: &'s quire::raft::promises::Promises) { <quire::raft::promises::Promises>::wait_until_silent(a0).await }
fn f5278() where quire::raft::promises::Promises: Default {}
fn f5279() where quire::raft::promises::Promises: Send + Sync {}
use quire::raft::runtime::seed_thread as _;
fn f5281(a0: u64) { quire::raft::runtime::seed_thread(a0) }
use quire::raft::runtime::Runtime as _;
fn f5283() where quire::raft::runtime::Runtime: std::fmt::Debug {}
fn f5285() where quire::raft::runtime::Runtime: Send + Sync {}
use quire::raft::command::DELTA_OVERHEAD_BYTES as _;
fn f5287() { let _: &usize = &quire::raft::command::DELTA_OVERHEAD_BYTES; }
use quire::raft::command::Decoded as _;
fn f5289<'a>(a0: Vec<&'a [u8]>) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Deltas { 0: a0 }; }
fn f5290<'a>(a0: quire_base::DatabaseName, a1: usize) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Create { name: a0, page_size: a1 }; }
fn f5291<'a>(a0: quire_store::pages::Part<'a>) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Part { 0: a0 }; }
fn f5292<'a>(a0: quire_base::DatabaseId, a1: quire_base::DeltaId) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Discard { database: a0, id: a1 }; }
fn f5293<'a>(a0: quire_store::pages::Change) { let _: quire::raft::command::Decoded<'a> = quire::raft::command::Decoded::Change { 0: a0 }; }
fn f5294<'a>(it: quire::raft::command::Decoded<'a>) { use quire::raft::command::Decoded as E; match it { E::Deltas { .. } | E::Create { .. } | E::Part { .. } | E::Discard { .. } | E::Change { .. } => {} } }
use quire::raft::command::deltas as _;
fn f5296(a0: &[bytes::Bytes]) -> quire::raft::Command { quire::raft::command::deltas(a0) }
use quire::raft::command::create as _;
fn f5298(a0: &quire_base::DatabaseName, a1: usize) -> quire::raft::Command { quire::raft::command::create(a0, a1) }
use quire::raft::command::part as _;
fn f5300(a0: &quire_store::pages::Part<'_>) -> quire::raft::Command { quire::raft::command::part(a0) }
use quire::raft::command::discard as _;
fn f5302(a0: quire_base::DatabaseId, a1: quire_base::DeltaId) -> quire::raft::Command { quire::raft::command::discard(a0, a1) }
use quire::raft::command::change as _;
fn f5304(a0: &quire_store::pages::Change) -> quire::raft::Command { quire::raft::command::change(a0) }
use quire::raft::command::is_known as _;
fn f5306(a0: &[u8]) -> bool { quire::raft::command::is_known(a0) }
use quire::raft::command::decode as _;
fn f5308(a0: &[u8]) -> Result<quire::raft::command::Decoded<'_>, quire_base::codec::Malformed> { quire::raft::command::decode(a0) }
use quire::raft::frames::PREAMBLE as _;
fn f5310() { let _: &[u8 ; 8] = &quire::raft::frames::PREAMBLE; }
use quire::raft::frames::VERSION as _;
fn f5312() { let _: &u32 = &quire::raft::frames::VERSION; }
use quire::raft::frames::HEADER_BYTES as _;
fn f5314() { let _: &usize = &quire::raft::frames::HEADER_BYTES; }
use quire::raft::frames::HELLO_BYTES_MAX as _;
fn f5316() { let _: &usize = &quire::raft::frames::HELLO_BYTES_MAX; }
use quire::raft::frames::kind as _;
use quire::raft::frames::Channel as _;
fn f5319() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Append {  }; }
fn f5320() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Requests {  }; }
fn f5321() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Snapshot {  }; }
fn f5322() { let _: quire::raft::frames::Channel = quire::raft::frames::Channel::Client {  }; }
fn f5323(it: quire::raft::frames::Channel) { use quire::raft::frames::Channel as E; match it { E::Append { .. } | E::Requests { .. } | E::Snapshot { .. } | E::Client { .. } => {} } }
fn f5324() where quire::raft::frames::Channel: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f5325() where quire::raft::frames::Channel: Send + Sync {}
use quire::raft::frames::Header as _;
fn f5327(it: quire::raft::frames::Header) { let _: &usize = &it.body_bytes; }
fn f5328(it: quire::raft::frames::Header) { let _: &u8 = &it.kind; }
fn f5329(a0: &[u8 ; quire::raft::frames::HEADER_BYTES], a1: usize) -> Result<quire::raft::frames::Header, quire_base::codec::Malformed> { <quire::raft::frames::Header>::parse(a0, a1) }
fn f5330<'s>(a0: &'s quire::raft::frames::Header, a1: &[u8]) -> Result<(), quire_base::codec::Malformed> { <quire::raft::frames::Header>::check(a0, a1) }
fn f5331() where quire::raft::frames::Header: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f5332() where quire::raft::frames::Header: Send + Sync {}
use quire::raft::frames::FrameBuilder as _;
fn f5334(a0: u8, a1: usize) -> quire::raft::frames::FrameBuilder { <quire::raft::frames::FrameBuilder>::new(a0, a1) }
fn f5335<'s>(a0: &'s mut quire::raft::frames::FrameBuilder) -> &'s mut bytes::BytesMut { <quire::raft::frames::FrameBuilder>::fields(a0) }
fn f5336<'s>(a0: &'s mut quire::raft::frames::FrameBuilder, a1: &bytes::Bytes) { <quire::raft::frames::FrameBuilder>::payload(a0, a1) }
fn f5337<'s>(a0: &'s quire::raft::frames::FrameBuilder) -> usize { <quire::raft::frames::FrameBuilder>::body_bytes(a0) }
fn f5338(a0: quire::raft::frames::FrameBuilder) -> quire::raft::frames::Frame { <quire::raft::frames::FrameBuilder>::finish(a0) }
fn f5339() where quire::raft::frames::FrameBuilder: Send + Sync {}
use quire::raft::frames::Frame as _;
fn f5341<'s>(a0: &'s quire::raft::frames::Frame) -> usize { <quire::raft::frames::Frame>::bytes(a0) }
fn f5342<'s>(a0: &'s quire::raft::frames::Frame) -> Vec<u8> { <quire::raft::frames::Frame>::to_bytes(a0) }
fn f5343() where quire::raft::frames::Frame: Clone + std::fmt::Debug {}
fn f5344() where quire::raft::frames::Frame: Send + Sync {}
use quire::raft::frames::FrameQueue as _;
fn f5346<'s>(a0: &'s mut quire::raft::frames::FrameQueue, a1: quire::raft::frames::Frame) { <quire::raft::frames::FrameQueue>::push(a0, a1) }
fn f5347() where quire::raft::frames::FrameQueue: bytes::Buf {}
fn f5348() where quire::raft::frames::FrameQueue: std::fmt::Debug + Default {}
fn f5349() where quire::raft::frames::FrameQueue: Send + Sync {}
use quire::raft::frames::Standing as _;
fn f5351() { let _: quire::raft::frames::Standing = quire::raft::frames::Standing::Unknown {  }; }
fn f5352() { let _: quire::raft::frames::Standing = quire::raft::frames::Standing::Votes {  }; }
fn f5353() { let _: quire::raft::frames::Standing = quire::raft::frames::Standing::DoesNotVote {  }; }
fn f5354(it: quire::raft::frames::Standing) { use quire::raft::frames::Standing as E; match it { E::Unknown { .. } | E::Votes { .. } | E::DoesNotVote { .. } => {} } }
fn f5355() where quire::raft::frames::Standing: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f5356() where quire::raft::frames::Standing: Send + Sync {}
use quire::raft::frames::Hello as _;
fn f5358(it: quire::raft::frames::Hello) { let _: &u32 = &it.version; }
fn f5359(it: quire::raft::frames::Hello) { let _: &u64 = &it.cluster; }
fn f5360(it: quire::raft::frames::Hello) { let _: &u64 = &it.from; }
fn f5361(it: quire::raft::frames::Hello) { let _: &u64 = &it.to; }
fn f5362(it: quire::raft::frames::Hello) { let _: &u8 = &it.channel; }
fn f5363(it: quire::raft::frames::Hello) { let _: &quire::raft::frames::Standing = &it.standing; }
fn f5364(it: quire::raft::frames::Hello) { let _: &quire::raft::promises::Promise = &it.promise; }
fn f5365(it: quire::raft::frames::Hello) { let quire::raft::frames::Hello { version: _, cluster: _, from: _, to: _, channel: _, standing: _, promise: _ } = it; }
fn f5366<'s>(a0: &'s quire::raft::frames::Hello) -> quire::raft::frames::Frame { <quire::raft::frames::Hello>::encode(a0) }
fn f5367(a0: bytes::Bytes) -> Result<quire::raft::frames::Hello, quire_base::codec::Malformed> { <quire::raft::frames::Hello>::decode(a0) }
fn f5368<'s>(a0: &'s quire::raft::frames::Hello) -> Option<quire::raft::frames::Channel> { <quire::raft::frames::Hello>::channel(a0) }
fn f5369() where quire::raft::frames::Hello: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f5370() where quire::raft::frames::Hello: Send + Sync {}
use quire::raft::frames::Admission as _;
fn f5372(a0: u64, a1: u64, a2: quire::raft::promises::Promise, a3: u32) { let _: quire::raft::frames::Admission = quire::raft::frames::Admission::Admitted { cluster: a0, node: a1, promise: a2, lease_ms: a3 }; }
fn f5373(a0: quire::raft::frames::Rejection) { let _: quire::raft::frames::Admission = quire::raft::frames::Admission::Refused { 0: a0 }; }
fn f5374(it: quire::raft::frames::Admission) { use quire::raft::frames::Admission as E; match it { E::Admitted { .. } | E::Refused { .. } => {} } }
fn f5375<'s>(a0: &'s quire::raft::frames::Admission) -> quire::raft::frames::Frame { <quire::raft::frames::Admission>::encode(a0) }
fn f5376(a0: u8, a1: bytes::Bytes) -> Result<quire::raft::frames::Admission, quire_base::codec::Malformed> { <quire::raft::frames::Admission>::decode(a0, a1) }
fn f5377() where quire::raft::frames::Admission: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f5378() where quire::raft::frames::Admission: Send + Sync {}
use quire::raft::frames::Rejection as _;
fn f5380(it: quire::raft::frames::Rejection) { let _: &quire::raft::frames::Cause = &it.cause; }
fn f5381(it: quire::raft::frames::Rejection) { let _: &String = &it.reason; }
fn f5382(it: quire::raft::frames::Rejection) { let quire::raft::frames::Rejection { cause: _, reason: _ } = it; }
fn f5383() where quire::raft::frames::Rejection: From<String> {}
fn f5384() where quire::raft::frames::Rejection: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f5385() where quire::raft::frames::Rejection: Send + Sync {}
use quire::raft::frames::Cause as _;
fn f5387() { let _: quire::raft::frames::Cause = quire::raft::frames::Cause::Other {  }; }
fn f5388() { let _: quire::raft::frames::Cause = quire::raft::frames::Cause::WrongCluster {  }; }
fn f5389() { let _: quire::raft::frames::Cause = quire::raft::frames::Cause::NotListedYet {  }; }
fn f5390(it: quire::raft::frames::Cause) { use quire::raft::frames::Cause as E; match it { E::Other { .. } | E::WrongCluster { .. } | E::NotListedYet { .. } => {} } }
fn f5391() where quire::raft::frames::Cause: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f5392() where quire::raft::frames::Cause: Send + Sync {}
use quire::raft::membership::encode_membership as _;
use quire::raft::membership::decode_membership as _;
use quire::raft::membership::put_stored_membership as _;
use quire::raft::membership::read_stored_membership as _;
use quire::raft::membership::Members as _;
fn f5400(it: quire::raft::membership::Members) { let _: &std::collections::BTreeMap<quire_base::NodeId, String> = &it.addresses; }
fn f5401(it: quire::raft::membership::Members) { let _: &Vec<std::collections::BTreeSet<quire_base::NodeId>> = &it.voters; }
fn f5402(it: quire::raft::membership::Members) { let quire::raft::membership::Members { addresses: _, voters: _ } = it; }
fn f5403(a0: bytes::Bytes) -> Result<quire::raft::membership::Members, quire_base::codec::Malformed> { <quire::raft::membership::Members>::of_entry(a0) }
fn f5404(a0: bytes::Bytes) -> Result<(Option<quire_store::log::LogId>, quire::raft::membership::Members), quire_base::codec::Malformed> { <quire::raft::membership::Members>::of_record(a0) }
fn f5405(a0: quire_base::NodeId, a1: &str) -> quire::raft::membership::Members { <quire::raft::membership::Members>::alone(a0, a1) }
fn f5406<'s>(a0: &'s quire::raft::membership::Members) -> Option<bytes::Bytes> { <quire::raft::membership::Members>::encode(a0) }
fn f5407<'s>(a0: &'s quire::raft::membership::Members, a1: &std::collections::BTreeSet<quire_base::NodeId>) -> bool { <quire::raft::membership::Members>::is_quorum(a0, a1) }
fn f5408() where quire::raft::membership::Members: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f5409() where quire::raft::membership::Members: Send + Sync {}
use quire::raft::messages::encode_append as _;
use quire::raft::messages::put_entry as _;
fn f5413(a0: &mut impl bytes::BufMut, a1: &quire_store::log::Entry) { quire::raft::messages::put_entry(a0, a1) }
use quire::raft::messages::read_entry as _;
fn f5415(a0: &mut quire_base::codec::Reader<bytes::Bytes>) -> Result<quire_store::log::Entry, quire_base::codec::Malformed> { quire::raft::messages::read_entry(a0) }
use quire::raft::messages::decode_append as _;
use quire::raft::messages::encode_appended as _;
use quire::raft::messages::decode_appended as _;
use quire::raft::messages::PeerRequest as _;
fn f5424(a0: u8, a1: bytes::Bytes) { let _: quire::raft::messages::PeerRequest = quire::raft::messages::PeerRequest::Call { kind: a0, body: a1 }; }
fn f5425(it: quire::raft::messages::PeerRequest) { use quire::raft::messages::PeerRequest as E; match it { E::Vote { .. } | E::PreVote { .. } | E::Transfer { .. } | E::Call { .. } => {} } }
fn f5426(a0: quire::raft::messages::Question, a1: bytes::Bytes) -> quire::raft::messages::PeerRequest { <quire::raft::messages::PeerRequest>::of(a0, a1) }
fn f5427() where quire::raft::messages::PeerRequest: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f5428() where quire::raft::messages::PeerRequest: Send + Sync {}
use quire::raft::messages::Question as _;
fn f5430() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Join {  }; }
fn f5431() { let _: quire::raft::messages::Question = quire::raft::messages::Question::ReadIndex {  }; }
fn f5432() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Describe {  }; }
fn f5433() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Change {  }; }
fn f5434() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Term {  }; }
fn f5435() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Entries {  }; }
fn f5436() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Upgraded {  }; }
fn f5437() { let _: quire::raft::messages::Question = quire::raft::messages::Question::View {  }; }
fn f5438() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Hashes {  }; }
fn f5439() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Pages {  }; }
fn f5440() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Page {  }; }
fn f5441() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Ping {  }; }
fn f5442() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Found {  }; }
fn f5443() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Ended {  }; }
fn f5444() { let _: quire::raft::messages::Question = quire::raft::messages::Question::Backup {  }; }
fn f5445(it: quire::raft::messages::Question) { use quire::raft::messages::Question as E; match it { E::Join { .. } | E::ReadIndex { .. } | E::Describe { .. } | E::Change { .. } | E::Term { .. } | E::Entries { .. } | E::Upgraded { .. } | E::View { .. } | E::Hashes { .. } | E::Pages { .. } | E::Page { .. } | E::Ping { .. } | E::Found { .. } | E::Ended { .. } | E::Backup { .. } => {} } }
fn f5446(a0: u8) -> Option<quire::raft::messages::Question> { <quire::raft::messages::Question>::numbered(a0) }
fn f5447() where quire::raft::messages::Question: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f5448() where quire::raft::messages::Question: Send + Sync {}
use quire::raft::messages::PeerRefusal as _;
fn f5450(it: quire::raft::messages::PeerRefusal) { let _: &String = &it.reason; }
fn f5451(it: quire::raft::messages::PeerRefusal) { let _: &quire_base::Fate = &it.fate; }
fn f5452(it: quire::raft::messages::PeerRefusal) { let quire::raft::messages::PeerRefusal { reason: _, fate: _ } = it; }
fn f5453(a0: impl ToString) -> quire::raft::messages::PeerRefusal { <quire::raft::messages::PeerRefusal>::new(a0) }
fn f5454() where quire::raft::messages::PeerRefusal: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f5455() where quire::raft::messages::PeerRefusal: Send + Sync {}
use quire::raft::messages::encode_request as _;
fn f5457(a0: u64, a1: &quire::raft::messages::PeerRequest) -> quire::raft::frames::Frame { quire::raft::messages::encode_request(a0, a1) }
use quire::raft::messages::decode_request as _;
fn f5459(a0: bytes::Bytes) -> Result<(u64, quire::raft::messages::PeerRequest), quire_base::codec::Malformed> { quire::raft::messages::decode_request(a0) }
use quire::raft::messages::encode_answer as _;
fn f5461(a0: u64, a1: &Result<bytes::Bytes, quire::raft::messages::PeerRefusal>) -> quire::raft::frames::Frame { quire::raft::messages::encode_answer(a0, a1) }
use quire::raft::messages::decode_answer as _;
fn f5463(a0: bytes::Bytes) -> Result<(u64, Result<bytes::Bytes, quire::raft::messages::PeerRefusal>), quire_base::codec::Malformed> { quire::raft::messages::decode_answer(a0) }
use quire::raft::messages::encode_vote_answer as _;
use quire::raft::messages::decode_vote_answer as _;
use quire::raft::messages::encode_transfer_answer as _;
use quire::raft::messages::decode_transfer_answer as _;
use quire::raft::connection::NodeDial as _;
fn f5473() where quire::raft::connection::NodeDial: quire_client::Dial {}
fn f5474() where quire::raft::connection::NodeDial: Send + Sync {}
use quire::raft::connection::prepare_tcp as _;
fn f5476(a0: &tokio::net::TcpStream) -> std::io::Result<()> { quire::raft::connection::prepare_tcp(a0) }
use quire::raft::connection::PeerAddress as _;
fn f5478<'s>(a0: &'s quire::raft::connection::PeerAddress) -> String { <quire::raft::connection::PeerAddress>::get(a0) }
fn f5479<'s>(a0: &'s quire::raft::connection::PeerAddress, a1: &str) { <quire::raft::connection::PeerAddress>::set(a0, a1) }
fn f5480() where quire::raft::connection::PeerAddress: From<String> {}
fn f5481() where quire::raft::connection::PeerAddress: Clone {}
fn f5482() where quire::raft::connection::PeerAddress: Send + Sync {}
use quire::raft::connection::Identity as _;
fn f5484(a0: u64, a1: u64) -> std::sync::Arc<quire::raft::connection::Identity> { <quire::raft::connection::Identity>::new(a0, a1) }
fn f5485<'s>(a0: &'s quire::raft::connection::Identity, a1: std::time::Duration) { <quire::raft::connection::Identity>::set_lease(a0, a1) }
fn f5486<'s>(a0: &'s quire::raft::connection::Identity) -> u32 { <quire::raft::connection::Identity>::lease_ms(a0) }
fn f5487<'s>(a0: &'s quire::raft::connection::Identity) -> Option<std::time::Duration> { <quire::raft::connection::Identity>::shortest_lease(a0) }
fn f5488<'s>(a0: &'s quire::raft::connection::Identity) -> u64 { <quire::raft::connection::Identity>::node(a0) }
fn f5489<'s>(a0: &'s quire::raft::connection::Identity) -> u64 { <quire::raft::connection::Identity>::cluster(a0) }
fn f5490<'s>(a0: &'s quire::raft::connection::Identity) -> &'s quire::raft::promises::Promises { <quire::raft::connection::Identity>::promises(a0) }
fn f5491<'s>(a0: &'s quire::raft::connection::Identity, a1: u64) -> bool { <quire::raft::connection::Identity>::join(a0, a1) }
fn f5492<'s>(a0: &'s quire::raft::connection::Identity, a1: &[quire_base::MemberInfo]) { <quire::raft::connection::Identity>::learn(a0, a1) }
fn f5493() where quire::raft::connection::Identity: Default {}
fn f5494() where quire::raft::connection::Identity: Send + Sync {}
use quire::raft::connection::FrameReader as _;
async fn f5496<'s>(a0: &'s mut quire::raft::connection::FrameReader) -> std::io::Result<Option<(u8, bytes::Bytes)>> { <quire::raft::connection::FrameReader>::next(a0).await }
fn f5497() where quire::raft::connection::FrameReader: Send + Sync {}
use quire::raft::connection::FrameWriter as _;
fn f5499<'s>(a0: &'s mut quire::raft::connection::FrameWriter, a1: quire::raft::frames::Frame) { <quire::raft::connection::FrameWriter>::push(a0, a1) }
fn f5500<'s>(a0: &'s quire::raft::connection::FrameWriter) -> usize { <quire::raft::connection::FrameWriter>::queued_bytes(a0) }
fn f5501<'s>(a0: &'s quire::raft::connection::FrameWriter) -> bool { <quire::raft::connection::FrameWriter>::pending(a0) }
async fn f5502<'s>(a0: &'s mut quire::raft::connection::FrameWriter) -> std::io::Result<()> { <quire::raft::connection::FrameWriter>::write_some(a0).await }
async fn f5503<'s>(a0: &'s mut quire::raft::connection::FrameWriter) -> std::io::Result<()> { <quire::raft::connection::FrameWriter>::write_all(a0).await }
fn f5504() where quire::raft::connection::FrameWriter: Send + Sync {}
use quire::raft::connection::PeerConnection as _;
fn f5506(it: quire::raft::connection::PeerConnection) { let _: &quire::raft::connection::FrameReader = &it.reader; }
fn f5507(it: quire::raft::connection::PeerConnection) { let _: &quire::raft::connection::FrameWriter = &it.writer; }
fn f5508(it: quire::raft::connection::PeerConnection) { let quire::raft::connection::PeerConnection { reader: _, writer: _ } = it; }
fn f5509(a0: Box<dyn quire_client::Stream>) -> quire::raft::connection::PeerConnection { <quire::raft::connection::PeerConnection>::new(a0) }
fn f5510<'s>(a0: &'s mut quire::raft::connection::PeerConnection) { <quire::raft::connection::PeerConnection>::admit(a0) }
fn f5511<'s>(a0: &'s mut quire::raft::connection::PeerConnection, a1: usize) { <quire::raft::connection::PeerConnection>::admit_up_to(a0, a1) }
async fn f5512<'s>(a0: &'s mut quire::raft::connection::PeerConnection) -> std::io::Result<(u8, bytes::Bytes)> { <quire::raft::connection::PeerConnection>::expect(a0).await }
fn f5513(a0: quire::raft::connection::PeerConnection) -> std::io::Result<Box<dyn quire_client::Stream>> { <quire::raft::connection::PeerConnection>::into_stream(a0) }
async fn f5514<'s>(a0: &'s mut quire::raft::connection::PeerConnection, a1: quire::raft::frames::Frame) -> std::io::Result<()> { <quire::raft::connection::PeerConnection>::send(a0, a1).await }
fn f5515() where quire::raft::connection::PeerConnection: Send + Sync {}
use quire::raft::connection::ConnectError as _;
fn f5517(a0: String, a1: std::io::Error) { let _: quire::raft::connection::ConnectError = quire::raft::connection::ConnectError::Unreachable { address: a0, error: a1 }; }
fn f5518(a0: String) { let _: quire::raft::connection::ConnectError = quire::raft::connection::ConnectError::WrongCluster { address: a0 }; }
fn f5519(a0: String, a1: String) { let _: quire::raft::connection::ConnectError = quire::raft::connection::ConnectError::Refused { address: a0, reason: a1 }; }
fn f5520(it: quire::raft::connection::ConnectError) { use quire::raft::connection::ConnectError as E; match it { E::Unreachable { .. } | E::WrongCluster { .. } | E::Refused { .. } => {} } }
fn f5521() where quire::raft::connection::ConnectError: std::fmt::Debug + std::error::Error {}
fn f5522() where quire::raft::connection::ConnectError: Send + Sync {}
use quire::raft::connection::connect as _;
fn f5524(a0: &std::sync::Arc<dyn quire_client::Dial>, a1: &std::sync::Arc<quire::raft::connection::Identity>, a2: u64, a3: &str, a4: quire::raft::frames::Channel) -> impl std::future::Future<Output = Result<quire::raft::connection::PeerConnection, quire::raft::connection::ConnectError>> + Send + 'static { quire::raft::connection::connect(a0, a1, a2, a3, a4) }
use quire::raft::connection::MemberDial as _;
fn f5526(it: quire::raft::connection::MemberDial) { let _: &std::sync::Arc<dyn quire_client::Dial> = &it.dialer; }
fn f5527(it: quire::raft::connection::MemberDial) { let _: &std::sync::Arc<quire::raft::connection::Identity> = &it.identity; }
fn f5528(it: quire::raft::connection::MemberDial) { let quire::raft::connection::MemberDial { dialer: _, identity: _ } = it; }
fn f5529() where quire::raft::connection::MemberDial: quire_client::Dial {}
fn f5530() where quire::raft::connection::MemberDial: Send + Sync {}
use quire::raft::connection::not_listed_yet as _;
fn f5532() -> quire::raft::frames::Rejection { quire::raft::connection::not_listed_yet() }
use quire::raft::connection::lost_its_data as _;
fn f5534(a0: quire_base::NodeId) -> String { quire::raft::connection::lost_its_data(a0) }
use quire::raft::connection::admit as _;
fn f5536(a0: &quire::raft::connection::Identity, a1: &quire::raft::frames::Hello) -> Result<quire::raft::frames::Channel, quire::raft::frames::Rejection> { quire::raft::connection::admit(a0, a1) }
use quire::raft::connection::read_hello as _;
async fn f5538(a0: &mut quire::raft::connection::PeerConnection) -> std::io::Result<quire::raft::frames::Hello> { quire::raft::connection::read_hello(a0).await }
use quire::sqlite::connection::Described as _;
fn f5540(it: quire::sqlite::connection::Described) { let _: &bool = &it.readonly; }
fn f5541(it: quire::sqlite::connection::Described) { let _: &bool = &it.explain; }
fn f5542(it: quire::sqlite::connection::Described) { let _: &usize = &it.parameters; }
fn f5543(it: quire::sqlite::connection::Described) { let _: &usize = &it.columns; }
fn f5544(it: quire::sqlite::connection::Described) { let _: &bool = &it.needs_own_connection; }
fn f5545(it: quire::sqlite::connection::Described) { let quire::sqlite::connection::Described { readonly: _, explain: _, parameters: _, columns: _, needs_own_connection: _ } = it; }
fn f5546() where quire::sqlite::connection::Described: Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f5547() where quire::sqlite::connection::Described: Send + Sync {}
use quire::sqlite::connection::ConnectionOptions as _;
use quire::sqlite::connection::Connection as _;
use quire::sqlite::connection::BatchStatement as _;
use quire::sqlite::connection::CHANGES_TABLES as _;
use quire::sqlite::connection::SqlError as _;
use quire::sqlite::connection::AllRows as _;
use quire::sqlite::connection::Request as _;
use quire::sqlite::connection::RequestClock as _;
use quire::sqlite::connection::Retention as _;
use quire::sqlite::connection::Counters as _;
fn f5558(it: quire::sqlite::connection::Counters) { let _: &i64 = &it.last_insert_rowid; }
fn f5559(it: quire::sqlite::connection::Counters) { let _: &u64 = &it.changes; }
fn f5560(it: quire::sqlite::connection::Counters) { let _: &u64 = &it.total_changes; }
fn f5561(it: quire::sqlite::connection::Counters) { let quire::sqlite::connection::Counters { last_insert_rowid: _, changes: _, total_changes: _ } = it; }
fn f5562() where quire::sqlite::connection::Counters: Clone + Copy + std::fmt::Debug + Default {}
fn f5563() where quire::sqlite::connection::Counters: Send + Sync {}
use quire::sqlite::connection::Ran as _;
use quire::sqlite::connection::Surplus as _;
use quire::sqlite::connection::Column as _;
fn f5567<'a>(it: quire::sqlite::connection::Column<'a>) { let _: &&'a str = &it.name; }
fn f5568<'a>(it: quire::sqlite::connection::Column<'a>) { let _: &Option<&'a str> = &it.declared; }
fn f5569<'a>(it: quire::sqlite::connection::Column<'a>) { let quire::sqlite::connection::Column { name: _, declared: _ } = it; }
use quire::sqlite::connection::Columns as _;
use quire::sqlite::connection::Delivery as _;
use quire::sqlite::connection::RowSink as _;
use quire::base::quorum::Voice as _;
use quire::base::quorum::Reachability as _;
use quire::base::quorum::votes_needed as _;
use quire::base::quorum::no_leader as _;
use quire_client::wire::request::kind::LEADER as _;
fn f5578() { let _: &u8 = &quire_client::wire::request::kind::LEADER; }
use quire_client::wire::request::kind::CLIENT as _;
fn f5580() { let _: &u8 = &quire_client::wire::request::kind::CLIENT; }
use quire_client::wire::request::kind::OPEN as _;
fn f5582() { let _: &u8 = &quire_client::wire::request::kind::OPEN; }
use quire_client::wire::request::kind::PREPARE as _;
fn f5584() { let _: &u8 = &quire_client::wire::request::kind::PREPARE; }
use quire_client::wire::request::kind::EXEC as _;
fn f5586() { let _: &u8 = &quire_client::wire::request::kind::EXEC; }
use quire_client::wire::request::kind::QUERY as _;
fn f5588() { let _: &u8 = &quire_client::wire::request::kind::QUERY; }
use quire_client::wire::request::kind::FINALIZE as _;
fn f5590() { let _: &u8 = &quire_client::wire::request::kind::FINALIZE; }
use quire_client::wire::request::kind::EXEC_SQL as _;
fn f5592() { let _: &u8 = &quire_client::wire::request::kind::EXEC_SQL; }
use quire_client::wire::request::kind::QUERY_SQL as _;
fn f5594() { let _: &u8 = &quire_client::wire::request::kind::QUERY_SQL; }
use quire_client::wire::request::kind::INTERRUPT as _;
fn f5596() { let _: &u8 = &quire_client::wire::request::kind::INTERRUPT; }
use quire_client::wire::request::kind::CONNECT as _;
fn f5598() { let _: &u8 = &quire_client::wire::request::kind::CONNECT; }
use quire_client::wire::request::kind::ADD as _;
fn f5600() { let _: &u8 = &quire_client::wire::request::kind::ADD; }
use quire_client::wire::request::kind::ASSIGN as _;
fn f5602() { let _: &u8 = &quire_client::wire::request::kind::ASSIGN; }
use quire_client::wire::request::kind::REMOVE as _;
fn f5604() { let _: &u8 = &quire_client::wire::request::kind::REMOVE; }
use quire_client::wire::request::kind::DUMP as _;
fn f5606() { let _: &u8 = &quire_client::wire::request::kind::DUMP; }
use quire_client::wire::request::kind::CLUSTER as _;
fn f5608() { let _: &u8 = &quire_client::wire::request::kind::CLUSTER; }
use quire_client::wire::request::kind::TRANSFER as _;
fn f5610() { let _: &u8 = &quire_client::wire::request::kind::TRANSFER; }
use quire_client::wire::request::kind::DESCRIBE as _;
fn f5612() { let _: &u8 = &quire_client::wire::request::kind::DESCRIBE; }
use quire_client::wire::request::kind::WEIGHT as _;
fn f5614() { let _: &u8 = &quire_client::wire::request::kind::WEIGHT; }
use quire_client::wire::request::kind::HELLO as _;
fn f5616() { let _: &u8 = &quire_client::wire::request::kind::HELLO; }
use quire_client::wire::request::kind::READ_LEVEL as _;
fn f5618() { let _: &u8 = &quire_client::wire::request::kind::READ_LEVEL; }
use quire_client::wire::request::kind::DIGEST as _;
fn f5620() { let _: &u8 = &quire_client::wire::request::kind::DIGEST; }
use quire_client::wire::request::kind::DATABASES as _;
fn f5622() { let _: &u8 = &quire_client::wire::request::kind::DATABASES; }
use quire_client::wire::request::kind::CHECKPOINT as _;
fn f5624() { let _: &u8 = &quire_client::wire::request::kind::CHECKPOINT; }
use quire_client::wire::request::kind::STATUS as _;
fn f5626() { let _: &u8 = &quire_client::wire::request::kind::STATUS; }
use quire_client::wire::request::kind::REQUEST_ID as _;
fn f5628() { let _: &u8 = &quire_client::wire::request::kind::REQUEST_ID; }
use quire_client::wire::request::kind::OUTCOME as _;
fn f5630() { let _: &u8 = &quire_client::wire::request::kind::OUTCOME; }
use quire_client::wire::request::kind::SCHEMA as _;
fn f5632() { let _: &u8 = &quire_client::wire::request::kind::SCHEMA; }
use quire_client::wire::request::kind::SESSIONS as _;
fn f5634() { let _: &u8 = &quire_client::wire::request::kind::SESSIONS; }
use quire_client::wire::request::kind::END_SESSION as _;
fn f5636() { let _: &u8 = &quire_client::wire::request::kind::END_SESSION; }
use quire_client::wire::request::kind::BATCH as _;
fn f5638() { let _: &u8 = &quire_client::wire::request::kind::BATCH; }
use quire_client::wire::request::kind::REPLACE as _;
fn f5640() { let _: &u8 = &quire_client::wire::request::kind::REPLACE; }
use quire_client::wire::request::kind::CATALOG as _;
fn f5642() { let _: &u8 = &quire_client::wire::request::kind::CATALOG; }
use quire_client::wire::request::kind::IMPORT as _;
fn f5644() { let _: &u8 = &quire_client::wire::request::kind::IMPORT; }
use quire_client::wire::request::kind::BACKUP as _;
fn f5646() { let _: &u8 = &quire_client::wire::request::kind::BACKUP; }
use quire_client::wire::request::kind::SCHEDULE as _;
fn f5648() { let _: &u8 = &quire_client::wire::request::kind::SCHEDULE; }
use quire_client::wire::request::kind::WATCH as _;
fn f5650() { let _: &u8 = &quire_client::wire::request::kind::WATCH; }
use quire_client::wire::request::kind::AUTH as _;
fn f5652() { let _: &u8 = &quire_client::wire::request::kind::AUTH; }
use quire_client::wire::request::kind::LAST as _;
fn f5654() { let _: &u8 = &quire_client::wire::request::kind::LAST; }
use quire_client::wire::response::kind::FAILURE as _;
fn f5656() { let _: &u8 = &quire_client::wire::response::kind::FAILURE; }
use quire_client::wire::response::kind::NODE as _;
fn f5658() { let _: &u8 = &quire_client::wire::response::kind::NODE; }
use quire_client::wire::response::kind::WELCOME as _;
fn f5660() { let _: &u8 = &quire_client::wire::response::kind::WELCOME; }
use quire_client::wire::response::kind::NODES as _;
fn f5662() { let _: &u8 = &quire_client::wire::response::kind::NODES; }
use quire_client::wire::response::kind::DB as _;
fn f5664() { let _: &u8 = &quire_client::wire::response::kind::DB; }
use quire_client::wire::response::kind::STMT as _;
fn f5666() { let _: &u8 = &quire_client::wire::response::kind::STMT; }
use quire_client::wire::response::kind::RESULT as _;
fn f5668() { let _: &u8 = &quire_client::wire::response::kind::RESULT; }
use quire_client::wire::response::kind::ROWS as _;
fn f5670() { let _: &u8 = &quire_client::wire::response::kind::ROWS; }
use quire_client::wire::response::kind::EMPTY as _;
fn f5672() { let _: &u8 = &quire_client::wire::response::kind::EMPTY; }
use quire_client::wire::response::kind::FILES as _;
fn f5674() { let _: &u8 = &quire_client::wire::response::kind::FILES; }
use quire_client::wire::response::kind::METADATA as _;
fn f5676() { let _: &u8 = &quire_client::wire::response::kind::METADATA; }
use quire_client::wire::response::kind::HELLO_OK as _;
fn f5678() { let _: &u8 = &quire_client::wire::response::kind::HELLO_OK; }
use quire_client::wire::response::kind::DIGEST_OK as _;
fn f5680() { let _: &u8 = &quire_client::wire::response::kind::DIGEST_OK; }
use quire_client::wire::response::kind::DATABASES_OK as _;
fn f5682() { let _: &u8 = &quire_client::wire::response::kind::DATABASES_OK; }
use quire_client::wire::response::kind::STATUS_OK as _;
fn f5684() { let _: &u8 = &quire_client::wire::response::kind::STATUS_OK; }
use quire_client::wire::response::kind::SCHEMA_OK as _;
fn f5686() { let _: &u8 = &quire_client::wire::response::kind::SCHEMA_OK; }
use quire_client::wire::response::kind::SESSIONS_OK as _;
fn f5688() { let _: &u8 = &quire_client::wire::response::kind::SESSIONS_OK; }
use quire_client::wire::response::kind::SESSION_ENDED as _;
fn f5690() { let _: &u8 = &quire_client::wire::response::kind::SESSION_ENDED; }
use quire_client::wire::response::kind::ALREADY_EXECUTED as _;
fn f5692() { let _: &u8 = &quire_client::wire::response::kind::ALREADY_EXECUTED; }
use quire_client::wire::response::kind::IMPORT_OK as _;
fn f5694() { let _: &u8 = &quire_client::wire::response::kind::IMPORT_OK; }
use quire_client::wire::response::kind::SCHEDULES_OK as _;
fn f5696() { let _: &u8 = &quire_client::wire::response::kind::SCHEDULES_OK; }
use quire_client::wire::response::kind::WATCH_OK as _;
fn f5698() { let _: &u8 = &quire_client::wire::response::kind::WATCH_OK; }
use quire::raft::frames::kind::HELLO as _;
fn f5700() { let _: &u8 = &quire::raft::frames::kind::HELLO; }
use quire::raft::frames::kind::ADMITTED as _;
fn f5702() { let _: &u8 = &quire::raft::frames::kind::ADMITTED; }
use quire::raft::frames::kind::REFUSED as _;
fn f5704() { let _: &u8 = &quire::raft::frames::kind::REFUSED; }
use quire::raft::frames::kind::APPEND as _;
fn f5706() { let _: &u8 = &quire::raft::frames::kind::APPEND; }
use quire::raft::frames::kind::APPENDED as _;
fn f5708() { let _: &u8 = &quire::raft::frames::kind::APPENDED; }
use quire::raft::frames::kind::REQUEST as _;
fn f5710() { let _: &u8 = &quire::raft::frames::kind::REQUEST; }
use quire::raft::frames::kind::ANSWER as _;
fn f5712() { let _: &u8 = &quire::raft::frames::kind::ANSWER; }
use quire::raft::frames::kind::OFFER as _;
fn f5714() { let _: &u8 = &quire::raft::frames::kind::OFFER; }
use quire::raft::frames::kind::HASHES as _;
fn f5716() { let _: &u8 = &quire::raft::frames::kind::HASHES; }
use quire::raft::frames::kind::MISSING as _;
fn f5718() { let _: &u8 = &quire::raft::frames::kind::MISSING; }
use quire::raft::frames::kind::PAGES as _;
fn f5720() { let _: &u8 = &quire::raft::frames::kind::PAGES; }
use quire::raft::frames::kind::TAKEN as _;
fn f5722() { let _: &u8 = &quire::raft::frames::kind::TAKEN; }
use quire::raft::frames::kind::END as _;
fn f5724() { let _: &u8 = &quire::raft::frames::kind::END; }
use quire::raft::frames::kind::INSTALLED as _;
fn f5726() { let _: &u8 = &quire::raft::frames::kind::INSTALLED; }
use quire::raft::frames::kind::FAILED as _;
fn f5728() { let _: &u8 = &quire::raft::frames::kind::FAILED; }
use quire::raft::frames::kind::DATABASE as _;
fn f5730() { let _: &u8 = &quire::raft::frames::kind::DATABASE; }
use quire::raft::frames::kind::ALIVE as _;
fn f5732() { let _: &u8 = &quire::raft::frames::kind::ALIVE; }
