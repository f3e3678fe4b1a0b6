use quire_backup::listing as _;
fn f1002(it: quire_backup::Header) { let _: &Option<String> = &it.cluster_name; }
fn f1003(it: quire_backup::Header) { let _: &Option<u64> = &it.database_id; }
fn f1004(a0: &str) -> bool { <quire_base::DatabaseName>::is_valid(a0) }
fn f1005() where quire_base::DatabaseName: std::borrow::Borrow<str> {}
use quire_base::DatabaseSet as _;
fn f1007() -> quire_base::DatabaseSet { <quire_base::DatabaseSet>::all() }
fn f1008(a0: &str) -> Result<Option<quire_base::DatabaseSet>, quire_base::InvalidDatabaseSet> { <quire_base::DatabaseSet>::parse(a0) }
fn f1009<'s>(a0: &'s quire_base::DatabaseSet) -> &'s str { <quire_base::DatabaseSet>::prefix(a0) }
fn f1010<'s>(a0: &'s quire_base::DatabaseSet) -> bool { <quire_base::DatabaseSet>::is_all(a0) }
fn f1011<'s>(a0: &'s quire_base::DatabaseSet, a1: &str) -> bool { <quire_base::DatabaseSet>::contains(a0, a1) }
fn f1012<'s>(a0: &'s quire_base::DatabaseSet, a1: &str) -> bool { <quire_base::DatabaseSet>::includes(a0, a1) }
fn f1013<'s>(a0: &'s quire_base::DatabaseSet, a1: &str) -> Result<(), String> { <quire_base::DatabaseSet>::check_part(a0, a1) }
fn f1014(a0: &str) -> impl Iterator<Item = String> { <quire_base::DatabaseSet>::patterns_of(a0) }
fn f1015(a0: &str) -> impl Iterator<Item = &str> { <quire_base::DatabaseSet>::prefixes_of(a0) }
fn f1016() where quire_base::DatabaseSet: std::fmt::Display {}
fn f1017() where quire_base::DatabaseSet: Clone + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f1018() where quire_base::DatabaseSet: Send + Sync {}
use quire_base::InvalidDatabaseSet as _;
fn f1020() where quire_base::InvalidDatabaseSet: Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error {}
fn f1021() where quire_base::InvalidDatabaseSet: Send + Sync {}
fn f1023<'s>(a0: &'s quire_client::DriverError) -> bool { <quire_client::DriverError>::is_conflict(a0) }
fn f1025(it: quire_config::Config) { let _: &bool = &it.cert_only_for_browsers; }
fn f1026(it: quire_config::MemberSettings) { let _: &bool = &it.trust_copy; }
fn f1027(it: quire_config::Limits) { let _: &u32 = &it.open_databases; }
fn f1028<'s, X: quire_disk::Disk>(a0: &'s X) -> usize { <X as quire_disk::Disk>::syncs_max(a0) }
use quire_disk::OpenError as _;
fn f1030<'s, X: quire_disk::OpenError>(a0: &'s X) -> bool { <X as quire_disk::OpenError>::lacks_descriptor(a0) }
struct f1031<X>(X); impl<X> quire_disk::OpenError for f1031<X> where Self: Sized { fn lacks_descriptor (&self) -> bool  { panic!() } }
use quire_disk::with_descriptor as _;
fn f1033<T, E: quire_disk::OpenError>(a0: impl FnMut () -> Result<T, E>) -> Result<T, E> { quire_disk::with_descriptor::<T, E>(a0) }
fn f1034<'s>(a0: &'s quire_fake_disk::FakeDisk) -> u64 { <quire_fake_disk::FakeDisk>::refused_opens(a0) }
fn f1035<'s>(a0: &'s quire_fake_disk::FakeDisk, a1: usize) { <quire_fake_disk::FakeDisk>::allow_syncs(a0, a1) }
fn f1037(a0: quire_schema::Module) -> quire_schema::Module { <quire_schema::Module>::ignoring_history(a0) }
fn f1038(a0: quire_schema::Module, a1: &str, a2: Option<usize>) -> Result<quire_schema::Module, quire_schema::Error> { <quire_schema::Module>::with_down_section(a0, a1, a2) }
fn f1039(a0: quire_schema::Module, a1: &str) -> Result<quire_schema::Module, quire_schema::Error> { <quire_schema::Module>::running_as_written(a0, a1) }
fn f1040<'s>(a0: &'s quire_backup::history::Line, a1: u64) -> bool { <quire_backup::history::Line>::has_file_of(a0, a1) }
fn f1041<'s>(a0: &'s quire_backup::history::Line) -> Option<&'s str> { <quire_backup::history::Line>::cluster_name(a0) }
use quire_backup::listing::Backup as _;
fn f1045(it: quire_backup::listing::Backup) { let _: &quire_backup::Place = &it.file; }
fn f1046(it: quire_backup::listing::Backup) { let _: &std::time::SystemTime = &it.taken; }
fn f1047(it: quire_backup::listing::Backup) { let _: &u64 = &it.version; }
fn f1048(it: quire_backup::listing::Backup) { let _: &u64 = &it.bytes; }
fn f1049(it: quire_backup::listing::Backup) { let quire_backup::listing::Backup { file: _, taken: _, version: _, bytes: _ } = it; }
fn f1050() where quire_backup::listing::Backup: Send + Sync {}
use quire_backup::listing::Found as _;
fn f1052(it: quire_backup::listing::Found) { let _: &quire_backup::listing::Backup = &it.backup; }
fn f1053(it: quire_backup::listing::Found) { let _: &anyhow::Result<quire_backup::Header> = &it.header; }
fn f1054(it: quire_backup::listing::Found) { let quire_backup::listing::Found { backup: _, header: _ } = it; }
fn f1055() where quire_backup::listing::Found: Send + Sync {}
use quire_backup::listing::databases as _;
async fn f1057(a0: &quire_backup::Place) -> anyhow::Result<Vec<quire_base::DatabaseName>> { quire_backup::listing::databases(a0).await }
use quire_backup::listing::backups as _;
async fn f1059(a0: &quire_backup::Place, a1: &quire_base::DatabaseName) -> anyhow::Result<Vec<quire_backup::listing::Backup>> { quire_backup::listing::backups(a0, a1).await }
use quire_backup::listing::survey as _;
fn f1061<'a>(a0: &'a quire_backup::Place, a1: &'a quire_base::DatabaseName) -> futures::future::BoxFuture<'a, anyhow::Result<Vec<quire_backup::listing::Found>>> { quire_backup::listing::survey(a0, a1) }
use quire_backup::listing::add as _;
async fn f1063(a0: &quire_backup::Place, a1: &mut quire_backup::Header, a2: impl futures::Stream<Item = anyhow::Result<bytes::Bytes>>, a3: Option<u64>) -> anyhow::Result<(quire_backup::Place, u64)> { quire_backup::listing::add(a0, a1, a2, a3).await }
use quire_backup::listing::add_after as _;
fn f1065<'a>(a0: &'a quire_backup::Place, a1: &'a [quire_backup::listing::Found], a2: &'a mut quire_backup::Header, a3: futures::stream::BoxStream<'a, anyhow::Result<bytes::Bytes>>, a4: &'a quire_backup::encryption::Recipients) -> futures::future::BoxFuture<'a, anyhow::Result<(quire_backup::Place, u64)>> { quire_backup::listing::add_after(a0, a1, a2, a3, a4) }
use quire_backup::listing::probe as _;
fn f1067<'a>(a0: &'a quire_backup::Place, a1: &'a str) -> futures::future::BoxFuture<'a, anyhow::Result<()>> { quire_backup::listing::probe(a0, a1) }
fn f1068(a0: quire_backup::retention::Retention, a1: &quire_backup::Header, a2: Vec<quire_backup::listing::Found>) -> futures::future::BoxFuture<'_, anyhow::Result<usize>> { <quire_backup::retention::Retention>::apply(a0, a1, a2) }
use quire_base::limits::DESCRIPTOR_WAIT_MAX as _;
fn f1070() { let _: &std::time::Duration = &quire_base::limits::DESCRIPTOR_WAIT_MAX; }
use quire_base::limits::DESCRIPTOR_PAUSE as _;
fn f1072() { let _: &std::time::Duration = &quire_base::limits::DESCRIPTOR_PAUSE; }
use quire_base::limits::SYNCS_MAX as _;
fn f1074() { let _: &usize = &quire_base::limits::SYNCS_MAX; }
use quire_base::limits::OPEN_DATABASE_BYTES as _;
fn f1076() { let _: &u64 = &quire_base::limits::OPEN_DATABASE_BYTES; }
use quire_base::limits::DATABASES_LISTED_MAX as _;
fn f1078() { let _: &usize = &quire_base::limits::DATABASES_LISTED_MAX; }
use quire_base::sql::is_bare_end as _;
fn f1082(a0: &str) -> bool { quire_base::sql::is_bare_end(a0) }
use quire_events::feed::BackwardPage as _;
fn f1089(it: quire_events::feed::BackwardPage) { let _: &Vec<quire_events::log::Event> = &it.events; }
fn f1090(it: quire_events::feed::BackwardPage) { let _: &Option<quire_events::feed::Position> = &it.next; }
fn f1091(it: quire_events::feed::BackwardPage) { let _: &u64 = &it.head; }
fn f1092() where quire_events::feed::BackwardPage: Clone + std::fmt::Debug + PartialEq + Eq {}
fn f1093() where quire_events::feed::BackwardPage: Send + Sync {}
async fn f1094<'s>(a0: &'s quire_events::feed::SqlFeed, a1: Option<quire_events::feed::Position>, a2: &[quire_events::log::Filter], a3: usize) -> Result<quire_events::feed::BackwardPage, quire_events::log::Error> { <quire_events::feed::SqlFeed>::read_backward(a0, a1, a2, a3).await }
fn f1108<'s>(a0: &'s quire_store::pages::Catalog) -> usize { <quire_store::pages::Catalog>::count_visible(a0) }
fn f1109<'s>(a0: &'s quire_store::pages::Catalog, a1: std::ops::Bound<&str>, a2: usize) -> Vec<(quire_base::DatabaseName, std::sync::Arc<quire_store::pages::Store>)> { <quire_store::pages::Catalog>::by_names(a0, a1, a2) }
fn f1110<'s>(a0: &'s quire_store::pages::Catalog, a1: String) { <quire_store::pages::Catalog>::note_incoming_failure(a0, a1) }
fn f1111<'s>(a0: &'s quire_store::pages::Catalog, a1: Option<u64>) -> Option<String> { <quire_store::pages::Catalog>::incoming_failure(a0, a1) }
fn f1112() where quire_store::pages::PagesError: quire_disk::OpenError {}
fn f1117() where quire::sqlite::Retention: Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
use quire::base::DatabaseSet as _;
use quire::base::InvalidDatabaseSet as _;
use quire::disk::OpenError as _;
use quire::disk::with_descriptor as _;
