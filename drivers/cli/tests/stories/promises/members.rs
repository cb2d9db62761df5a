//! Promises about members and their keys.
