//! The hosted service: one process that shows the maps of many tenants.
