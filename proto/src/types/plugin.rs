//! Versions of the protocol between coordinators and Libra's plug-in in Spark (`proto/plugin`).

/// The protocol version of the plug-in of this build.
pub const PLUGIN_PROTOCOL: u32 = 9;

/// The oldest plug-in with which coordinators work. So they can be upgraded before the Spark servers.
pub const PREVIOUS_PLUGIN_PROTOCOL: u32 = PLUGIN_PROTOCOL - 1;

/// What a plug-in of [`PREVIOUS_PLUGIN_PROTOCOL`] lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PluginFeature {
    StatementLog,
    CauseMessages,
    PoolSettings,
    ApplySetup,
    PythonPrivilege,
    UploadedFiles,
    CatalogIdentity,
    ExpressSlots,
    SystemTables,
}

impl PluginFeature {
    /// All variants.
    pub const ALL: &[Self] = &[
        Self::StatementLog,
        Self::CauseMessages,
        Self::PoolSettings,
        Self::ApplySetup,
        Self::PythonPrivilege,
        Self::UploadedFiles,
        Self::CatalogIdentity,
        Self::ExpressSlots,
        Self::SystemTables,
    ];

    /// The name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::StatementLog => "statement logs",
            Self::CauseMessages => "messages in the causes of errors",
            Self::ApplySetup => "groups, grants and policies from `libra admin apply`",
            Self::PythonPrivilege => "the privilege PYTHON",
            Self::UploadedFiles => "`libra load`",
            Self::CatalogIdentity => "catalogs with `identity: user`",
            Self::ExpressSlots => "express slots for small queries",
            Self::SystemTables => "system tables",
            Self::PoolSettings => "the Spark settings and locks of pools",
        }
    }
}
