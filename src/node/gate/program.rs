//! The schema updates and API extensions that this node's build expects.

use std::fmt::Display;

use crate::node::NodeError;
use quire_config::Config;
use quire_schema::{
    ApiExtensions as _, EXTENSIONS, Extensions, MODULE, Module, Schema, standard_module,
    stray_extensions,
};

pub(crate) struct BuildSchema {
    pub(super) module: Module,
    pub(super) extensions: Extensions,
}

impl BuildSchema {
    /// Takes the module that an application has `given`, or else reads `schema.dir`. `None` if the
    /// node has no gate.
    pub(crate) fn of(
        config: &Config,
        given: Option<Module>,
    ) -> Result<Option<BuildSchema>, NodeError> {
        let dir = config.schema.dir.as_ref();
        let source = dir.map_or("the schema".into(), |dir| format!("schema.dir {}", dir.display()));
        let wrong = |why: &dyn Display| NodeError::Configuration(format!("{source}: {why}"));

        let mut module = match (given, dir) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => return Err(wrong(&"the program has its own updates: unset it")),
            (Some(module), None) => module,
            (None, Some(dir)) => Module::read(MODULE, dir).map_err(|error| wrong(&error))?,
        };
        if config.schema.baseline > 0 {
            module = module.with_baseline(config.schema.baseline.into());
        }
        let extensions = module.extensions().map_err(|error| wrong(&error))?;
        let whole = standard_module().and_then(|own| Schema::of([own, module.clone()]));
        whole.map_err(|error| wrong(&error))?;

        for file in dir.iter().flat_map(|dir| stray_extensions(dir)) {
            tracing::warn!(file, "this file is not read: API extensions are in `{EXTENSIONS}`");
        }
        // A container engine mounts an empty directory if the path is mistyped.
        if module.is_empty() && extensions.count() == 0 {
            tracing::warn!("{source} has no updates, so the gate makes no tables: check the path");
        }
        Ok(Some(BuildSchema { module, extensions }))
    }
}
