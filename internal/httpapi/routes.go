package httpapi

import (
	"net/http"
	"strings"

	"github.com/semanode/sema/internal/suggest"
)

// route is a method and a path, and what they do.
type route struct {
	method, path string
	request      any // a value of the struct that describes the body of a POST or the query of a GET
	serve        func(*api, http.ResponseWriter, *http.Request)
}

// routes has all routes. openapi.json describes them.
var routes = []route{
	call("POST", "/v1/acquire", (*api).acquire),
	call("POST", "/v1/touch", (*api).touch),
	call("POST", "/v1/release", (*api).release),
	call("POST", "/v1/force-release", (*api).forceRelease),
	call("GET", "/v1/get", (*api).get),
	call("GET", "/v1/list", (*api).list),
	call("GET", "/v1/status", (*api).status),
	{"GET", "/v1/watch", watchRequest{}, (*api).watch},
	{"GET", "/v1/openapi.json", struct{}{}, (*api).openAPI},
}

// call returns a route whose request is a struct and whose answer is one value.
func call[Request any](method, path string, do func(*api, *http.Request, *Request) (answer, error)) route {
	return route{method, path, *new(Request), func(a *api, w http.ResponseWriter, r *http.Request) {
		request := new(Request)
		err := readRequest(r, request)
		var reply answer
		if err == nil {
			reply, err = do(a, r, request)
		}
		if err != nil {
			reply = errorAnswer(err)
		}
		reply.write(w, r)
	}}
}

// ServeHTTP implements [http.Handler].
func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var paths []string
	for i := range routes {
		route := &routes[i]
		switch {
		case r.URL.Path != route.path:
			paths = append(paths, route.path)
		case r.Method != route.method:
			w.Header().Set("Allow", route.method)
			errorAnswer(&requestError{http.StatusMethodNotAllowed, "METHOD_NOT_ALLOWED", "use " + route.method + " for " + route.path}).write(w, r)
			return
		default:
			route.serve(a, w, r)
			return
		}
	}
	if a.Page != nil && (r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/page/")) {
		a.Page.ServeHTTP(w, r)
		return
	}
	text := "no such path: GET /v1/openapi.json lists all paths"
	if i := suggest.Nearest(r.URL.Path, paths, 4); i >= 0 {
		text = "no such path: did you mean " + paths[i] + "?"
	}
	errorAnswer(&requestError{http.StatusNotFound, "NO_SUCH_PATH", text}).write(w, r)
}
