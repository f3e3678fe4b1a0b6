//! SQL does the same over each protocol as in SQLite, or is refused with the reason.

mod differential;
mod dot_commands;
mod dumps;
mod protocols;
mod scripts;
mod shell;
