//! Closes the connections of a user who is deleted or gets a new password.
//!
//! A session lasts while its user keeps one of the SCRAM credentials that the user had when it
//! began. Users that a token, a certificate or a JAAS config defines have no such credentials.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use crate::broker::controller::ClusterImage;
use crate::broker::runtime::lock::MutexExt as _;
use crate::host::net::TcpStream;
use crate::os;
use crate::security::{Credential, Mechanism};

/// A client's socket, and the credentials on which its session depends.
pub struct ClientSession {
    pub socket: Arc<TcpStream>,
    credentials: Mutex<Option<UserCredentials>>,
    is_revoked: AtomicBool,
    /// Whether the latest request was AlterUserScramCredentials.
    is_altering: AtomicBool,
}

/// A user's SCRAM credentials at the time of an authentication.
pub struct UserCredentials {
    user: String,
    credentials: Vec<(Mechanism, Credential)>,
}

impl ClientSession {
    pub fn new(socket: Arc<TcpStream>) -> ClientSession {
        ClientSession {
            socket,
            credentials: Mutex::default(),
            is_revoked: AtomicBool::new(false),
            is_altering: AtomicBool::new(false),
        }
    }

    /// Records an authentication. Call [`ClientSession::check`] afterwards, because the credentials
    /// may have changed since they were verified.
    pub fn set_credentials(&self, credentials: Option<UserCredentials>) {
        *self.credentials.locked() = credentials;
    }

    /// Ends the session if `image` has none of its credentials.
    pub fn check(&self, image: &ClusterImage) {
        let is_revoked = self.credentials.locked().as_ref().is_some_and(|own| !own.are_in(image));
        if !is_revoked {
            return;
        }
        self.is_revoked.store(true, Ordering::SeqCst);
        // Users who change their own password still get that response.
        if self.is_altering.load(Ordering::SeqCst) {
            os::socket::shut_down_reading(&self.socket);
        } else {
            os::socket::shut_down(&self.socket);
        }
    }

    /// Returns whether the next request may start. Shutting the socket down does not stop the
    /// requests that have already arrived.
    pub fn admits(&self, alters_credentials: bool) -> bool {
        if self.is_altering.load(Ordering::Relaxed) != alters_credentials {
            self.is_altering.store(alters_credentials, Ordering::SeqCst);
        }
        !self.is_revoked.load(Ordering::SeqCst)
    }
}

impl UserCredentials {
    pub fn of(user: &str, image: &ClusterImage) -> UserCredentials {
        let credentials = image.access().credentials.get(user).cloned().unwrap_or_default();
        UserCredentials { user: user.to_owned(), credentials }
    }

    fn are_in(&self, image: &ClusterImage) -> bool {
        let current = image.access().credentials.get(&self.user);
        current.is_some_and(|current| current.iter().any(|each| self.credentials.contains(each)))
    }
}
