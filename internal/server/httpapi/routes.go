package httpapi

import (
	"net/http"
	"reflect"
	"strings"

	"github.com/semanode/sema/internal/lib/text/suggest"
)

// route is an endpoint of the API. A GET route also serves HEAD.
type route struct {
	method, path string
	request      any // the zero value of the struct that holds the body of a POST or the query of a GET
	serve        func(a *api, w http.ResponseWriter, r *http.Request, body []byte)
}

// routes lists all endpoints, the busiest first. openapi.json describes them.
var routes = []route{
	handle("POST", "/v1/acquire", (*api).serveAcquire),
	call("POST", "/v1/touch", (*api).touch),
	call("POST", "/v1/release", (*api).release),
	call("POST", batchPath, (*api).batch),
	call("POST", "/v1/force-release", (*api).forceRelease),
	call("POST", "/v1/revoke", (*api).revoke),
	call("POST", "/v1/limit", (*api).limit),
	call("GET", "/v1/get", (*api).get),
	call("GET", "/v1/list", (*api).list),
	call("GET", "/v1/limits", (*api).limits),
	call("GET", "/v1/history", (*api).history),
	call("GET", "/v1/history/top", (*api).rank),
	call("GET", "/v1/deadlocks", (*api).deadlocks),
	call("GET", "/v1/status", (*api).status),
	handle("GET", "/v1/watch", (*api).watch),
	handle("GET", "/v1/openapi.json", (*api).openAPI),
}

// handle returns a route that decodes a Request and passes it to do, which writes the response.
func handle[Request any](method, path string, do func(*api, http.ResponseWriter, *http.Request, *Request)) route {
	fields := fieldsOf(reflect.TypeFor[Request]())
	return route{method, path, *new(Request), func(a *api, w http.ResponseWriter, r *http.Request, body []byte) {
		request := new(Request)
		if err := fields.read(r, body, request); err != nil {
			errorResponse(err).write(w, r)
			return
		}
		do(a, w, r, request)
	}}
}

// call returns a route whose response is a single JSON value.
func call[Request any](method, path string, do func(*api, *http.Request, *Request) (response, error)) route {
	return handle(method, path, func(a *api, w http.ResponseWriter, r *http.Request, request *Request) {
		reply, err := do(a, r, request)
		a.respond(w, r, reply, err)
	})
}

// respond sends the result of a call: err if it is not nil, and otherwise reply.
func (a *api) respond(w http.ResponseWriter, r *http.Request, reply response, err error) {
	if err != nil {
		reply = errorResponse(err)
	}
	a.reportLeader(w, r) // it may have changed during the call
	reply.write(w, r)
}

// serve routes a request that has passed the guard.
func (a *api) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	for i := range routes {
		route := &routes[i]
		if r.URL.Path != route.path {
			continue
		}
		headForGet := r.Method == http.MethodHead && route.method == http.MethodGet
		if r.Method == route.method || headForGet {
			route.serve(a, w, r, body)
		} else {
			route.rejectMethod(w, r)
		}
		return
	}
	if a.Page != nil && (r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/page/")) {
		a.Page.ServeHTTP(w, r)
		return
	}
	errorResponse(unknownPath(r.URL.Path)).write(w, r)
}

func (route *route) rejectMethod(w http.ResponseWriter, r *http.Request) {
	allow := route.method
	if allow == http.MethodGet {
		allow = "GET, HEAD"
	}
	w.Header().Set("Allow", allow)
	errorResponse(&requestError{http.StatusMethodNotAllowed, "METHOD_NOT_ALLOWED",
		"use " + route.method + " for " + route.path}).write(w, r)
}

// unknownPath returns the error for a path without a route. It suggests the closest match.
func unknownPath(path string) error {
	paths := make([]string, len(routes))
	for i := range routes {
		paths[i] = routes[i].path
	}
	text := "no such path: GET /v1/openapi.json lists all paths"
	if path == "/" {
		text += `; this node does not serve the web UI, so run "semanode ui"`
	} else if i := suggest.Nearest(path, paths, 4); i >= 0 {
		text = "no such path: did you mean " + paths[i] + "?"
	}
	return &requestError{http.StatusNotFound, "NO_SUCH_PATH", text}
}
