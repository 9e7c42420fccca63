//! The socket types of unit tests. They have the methods of tokio's that klog uses, and are real
//! unless a simulation creates them.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::BufMut;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};

use super::network::{Endpoint, Listener};
use crate::host::net::{Descriptor, Socket};

#[derive(Debug)]
pub enum TcpStream {
    Real(tokio::net::TcpStream),
    Simulated(Arc<Endpoint>),
}

impl TcpStream {
    pub async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
        if super::is_running() {
            return Endpoint::connect(address).await.map(TcpStream::Simulated);
        }
        tokio::net::TcpStream::connect(address).await.map(TcpStream::Real)
    }

    pub fn from_std(stream: std::net::TcpStream) -> io::Result<TcpStream> {
        tokio::net::TcpStream::from_std(stream).map(TcpStream::Real)
    }

    pub fn into_std(self) -> io::Result<std::net::TcpStream> {
        match self {
            TcpStream::Real(stream) => stream.into_std(),
            TcpStream::Simulated(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            TcpStream::Real(stream) => stream.local_addr(),
            TcpStream::Simulated(endpoint) => Ok(endpoint.local),
        }
    }

    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        match self {
            TcpStream::Real(stream) => stream.peer_addr(),
            TcpStream::Simulated(endpoint) => Ok(endpoint.peer),
        }
    }

    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        match self {
            TcpStream::Real(stream) => stream.set_nodelay(nodelay),
            TcpStream::Simulated(_) => Ok(()),
        }
    }

    pub fn set_zero_linger(&self) -> io::Result<()> {
        match self {
            TcpStream::Real(stream) => stream.set_zero_linger()?,
            TcpStream::Simulated(endpoint) => endpoint.reset_on_close(),
        }
        Ok(())
    }

    pub fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            TcpStream::Real(stream) => stream.poll_read_ready(context),
            TcpStream::Simulated(endpoint) => endpoint.poll_read_ready(context),
        }
    }

    fn poll_write_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            TcpStream::Real(stream) => stream.poll_write_ready(context),
            TcpStream::Simulated(endpoint) => endpoint.poll_write_ready(context),
        }
    }

    pub async fn readable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_read_ready(context)).await
    }

    pub async fn writable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_write_ready(context)).await
    }

    pub async fn peek(&self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            TcpStream::Real(stream) => stream.peek(into).await,
            TcpStream::Simulated(endpoint) => {
                self.readable().await?;
                endpoint.try_peek(into)
            }
        }
    }

    pub fn try_io<T>(
        &self,
        interest: Interest,
        call: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        match self {
            TcpStream::Real(stream) => stream.try_io(interest, call),
            TcpStream::Simulated(_) => call(),
        }
    }

    pub fn try_read(&self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            TcpStream::Real(stream) => stream.try_read(into),
            TcpStream::Simulated(endpoint) => endpoint.try_read(into),
        }
    }

    pub fn try_read_buf(&self, into: &mut impl BufMut) -> io::Result<usize> {
        match self {
            TcpStream::Real(stream) => stream.try_read_buf(into),
            TcpStream::Simulated(endpoint) => {
                let mut bytes = vec![0; into.chunk_mut().len().min(endpoint.unread_len())];
                let len = endpoint.try_read(&mut bytes)?;
                into.put_slice(&bytes[..len]);
                Ok(len)
            }
        }
    }

    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_write_vectored(&[IoSlice::new(bytes)])
    }

    fn try_write_vectored(&self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            TcpStream::Real(stream) => stream.try_write_vectored(parts),
            TcpStream::Simulated(endpoint) => endpoint.try_write(parts),
        }
    }

    fn poll_receive(
        &self,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            ready!(self.poll_read_ready(context))?;
            match self.try_read_buf(into) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => (),
                read => return Poll::Ready(read.map(drop)),
            }
        }
    }

    fn poll_send(
        &self,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.poll_write_ready(context))?;
            match self.try_write_vectored(parts) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => (),
                written => return Poll::Ready(written),
            }
        }
    }

    fn shut_down_writing(&self) -> io::Result<()> {
        match self {
            TcpStream::Real(stream) => rustix::net::shutdown(stream, rustix::net::Shutdown::Write)?,
            TcpStream::Simulated(endpoint) => endpoint.shut_down_writing(),
        }
        Ok(())
    }

    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        let stream = Arc::new(self);
        (OwnedReadHalf(Arc::clone(&stream)), OwnedWriteHalf(stream))
    }
}

impl Socket for TcpStream {
    fn descriptor(&self) -> Descriptor<'_> {
        match self {
            TcpStream::Real(stream) => stream.descriptor(),
            TcpStream::Simulated(endpoint) => Descriptor::Simulated(endpoint),
        }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_receive(context, into)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_send(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_send(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.shut_down_writing())
    }
}

#[derive(Debug)]
pub struct OwnedReadHalf(Arc<TcpStream>);

impl OwnedReadHalf {
    pub async fn readable(&self) -> io::Result<()> {
        self.0.readable().await
    }

    pub fn try_read_buf(&self, into: &mut impl BufMut) -> io::Result<usize> {
        self.0.try_read_buf(into)
    }
}

impl AsyncRead for OwnedReadHalf {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.0.poll_receive(context, into)
    }
}

/// Like tokio's, it shuts down the write side when it is dropped.
#[derive(Debug)]
pub struct OwnedWriteHalf(Arc<TcpStream>);

impl AsyncWrite for OwnedWriteHalf {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.0.poll_send(context, &[IoSlice::new(bytes)])
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.0.shut_down_writing())
    }
}

impl Drop for OwnedWriteHalf {
    fn drop(&mut self) {
        let _ = self.0.shut_down_writing();
    }
}

#[derive(Debug)]
pub enum TcpListener {
    Real(tokio::net::TcpListener),
    Simulated(Listener),
}

/// A listener that is not registered with the runtime.
#[derive(Debug)]
pub enum StoppedListener {
    Real(std::net::TcpListener),
    Simulated(Listener),
}

impl From<std::net::TcpListener> for StoppedListener {
    fn from(listener: std::net::TcpListener) -> StoppedListener {
        StoppedListener::Real(listener)
    }
}

impl TcpListener {
    /// Binds a real socket.
    pub async fn bind(address: impl tokio::net::ToSocketAddrs) -> io::Result<TcpListener> {
        tokio::net::TcpListener::bind(address).await.map(TcpListener::Real)
    }

    pub fn from_std(listener: impl Into<StoppedListener>) -> io::Result<TcpListener> {
        match listener.into() {
            StoppedListener::Real(listener) => {
                tokio::net::TcpListener::from_std(listener).map(TcpListener::Real)
            }
            StoppedListener::Simulated(listener) => Ok(TcpListener::Simulated(listener)),
        }
    }

    pub fn into_std(self) -> io::Result<StoppedListener> {
        match self {
            TcpListener::Real(listener) => listener.into_std().map(StoppedListener::Real),
            TcpListener::Simulated(listener) => Ok(StoppedListener::Simulated(listener)),
        }
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            TcpListener::Real(listener) => listener.local_addr(),
            TcpListener::Simulated(listener) => Ok(listener.address),
        }
    }

    pub fn poll_accept(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        match self {
            TcpListener::Real(listener) => {
                let (stream, peer) = ready!(listener.poll_accept(context))?;
                Poll::Ready(Ok((TcpStream::Real(stream), peer)))
            }
            TcpListener::Simulated(listener) => {
                let endpoint = ready!(listener.poll_accept(context));
                let peer = endpoint.peer;
                Poll::Ready(Ok((TcpStream::Simulated(endpoint), peer)))
            }
        }
    }

    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|context| self.poll_accept(context)).await
    }
}
