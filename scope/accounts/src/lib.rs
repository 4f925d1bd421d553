//! The database of the hosted service: tenants, their tokens, and the processes of the service.
