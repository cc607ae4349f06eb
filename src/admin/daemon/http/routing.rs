//! Replacements for axum's functions that add a handler or a middleware.
//!
//! axum compiles its services again for each type of function. These box the function first, so that the services are
//! compiled once.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::middleware::{self, FromFnLayer, Next};
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter};

use crate::Daemon;
use logbus_client::BoxFuture;

pub(crate) type ResponseFuture = BoxFuture<'static, Response>;
pub(crate) type BoxedHandler = Arc<dyn Fn(Request, Daemon) -> ResponseFuture + Send + Sync>;

/// Like [`axum::routing::get`].
pub(crate) fn get<T: 'static>(handler: impl Handler<T, Daemon, Future = ResponseFuture>) -> MethodRouter<Daemon> {
    on(MethodFilter::GET, handler)
}

/// Like [`axum::routing::post`].
pub(crate) fn post<T: 'static>(handler: impl Handler<T, Daemon, Future = ResponseFuture>) -> MethodRouter<Daemon> {
    on(MethodFilter::POST, handler)
}

/// Like [`axum::routing::delete`].
pub(crate) fn delete<T: 'static>(handler: impl Handler<T, Daemon, Future = ResponseFuture>) -> MethodRouter<Daemon> {
    on(MethodFilter::DELETE, handler)
}

fn on<T: 'static>(
    method: MethodFilter,
    handler: impl Handler<T, Daemon, Future = ResponseFuture>,
) -> MethodRouter<Daemon> {
    on_boxed(method, Arc::new(move |request, daemon| handler.clone().call(request, daemon)))
}

pub(crate) fn on_boxed(method: MethodFilter, handler: BoxedHandler) -> MethodRouter<Daemon> {
    axum::routing::on(method, AnyHandler(handler))
}

#[derive(Clone)]
struct AnyHandler(BoxedHandler);

impl Handler<(), Daemon> for AnyHandler {
    type Future = ResponseFuture;

    fn call(self, request: Request, daemon: Daemon) -> ResponseFuture {
        (self.0)(request, daemon)
    }
}

type AnyMiddleware = Arc<dyn Fn(Request, Next) -> ResponseFuture + Send + Sync>;
type CallMiddleware = fn(State<AnyMiddleware>, Request, Next) -> ResponseFuture;
type AnyLayer = FromFnLayer<CallMiddleware, AnyMiddleware, (State<AnyMiddleware>, Request)>;

/// Like [`middleware::from_fn`], for a function without extractors.
pub(crate) fn from_fn<F>(run: impl Fn(Request, Next) -> F + Send + Sync + 'static) -> AnyLayer
where
    F: Future<Output = Response> + Send + 'static,
{
    layer(Arc::new(move |request, next| Box::pin(run(request, next))))
}

/// Like [`middleware::from_fn_with_state`], for a function that extracts only the state.
pub(crate) fn from_fn_with_state<S, F>(
    state: S,
    run: impl Fn(State<S>, Request, Next) -> F + Send + Sync + 'static,
) -> AnyLayer
where
    S: Clone + Send + Sync + 'static,
    F: Future<Output = Response> + Send + 'static,
{
    from_fn(move |request, next| run(State(state.clone()), request, next))
}

fn layer(run: AnyMiddleware) -> AnyLayer {
    let call: CallMiddleware = |State(run), request, next| run(request, next);
    middleware::from_fn_with_state(run, call)
}
