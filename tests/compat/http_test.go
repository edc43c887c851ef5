package compat_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// httpCall is one request of httpScenario.
type httpCall struct {
	identity string // in testdata/access.yaml; empty for an unauthenticated request
	request  string // method, target and body, separated by spaces
	status   int
}

// httpScenario uses every route and every request field. It runs on a node without locks, whose next token is 2.
var httpScenario = []httpCall{
	{"operator", `POST /v1/acquire {"name":"a","owner":"alice","timeout":"10m","attempt":"x1"}`, 200},
	{"operator", `POST /v1/acquire {"name":"a","owner":"alice","timeout":"10m","attempt":"x1"}`, 200},
	{"operator", `POST /v1/acquire {"name":"a","owner":"bob"}`, 409},
	{"operator", `POST /v1/touch {"name":"a","token":"2"}`, 200},
	{"operator", `POST /v1/touch {"name":"a","token":"99"}`, 409},
	{"operator", `GET /v1/get?name=a`, 200},
	{"operator", `POST /v1/release {"name":"a","token":"2"}`, 200},
	{"operator", `POST /v1/release {"name":"a","token":"99"}`, 409},
	{"operator", `POST /v1/acquire {"name":"a","owner":"alice","timeout":"10m","attempt":"x1"}`, 410},
	{"operator", `GET /v1/get?name=a`, 200},

	// Defaults, and force-release.
	{"operator", `POST /v1/acquire {"name":"b"}`, 200},
	{"operator", `POST /v1/force-release {"name":"b","token":"99"}`, 409},
	{"operator", `POST /v1/force-release {"name":"b","token":"3"}`, 200},
	{"operator", `POST /v1/force-release {"name":"b","token":"3"}`, 404},

	// Numbered attempts, as client libraries send them.
	{"operator", `POST /v1/acquire {"name":"c","timeout":"10m","client":"lib","attempt":"1","lowestOpen":1}`, 200},
	{"operator", `POST /v1/acquire {"name":"c","timeout":"10m","client":"lib","attempt":"1","lowestOpen":1,"retry":true}`, 200},
	{"operator", `POST /v1/release {"name":"c","client":"lib","attempt":"1","lowestOpen":1}`, 200},
	{"operator", `POST /v1/release {"name":"c","client":"lib","attempt":"2","lowestOpen":2}`, 409},
	{"operator", `POST /v1/acquire {"name":"c","client":"lib","attempt":"2","lowestOpen":2}`, 409},

	// Permits, shared locks and a minimum hold time.
	{"operator", `POST /v1/acquire {"name":"s/pool","owner":"one","timeout":"10m","permits":3}`, 200},
	{"operator", `POST /v1/acquire {"name":"s/pool","owner":"two","timeout":"10m","permits":3,"weight":2}`, 200},
	{"operator", `POST /v1/acquire {"name":"s/pool","owner":"full","permits":3}`, 409},
	{"operator", `POST /v1/acquire {"name":"s/doc","owner":"one","timeout":"10m","shared":true}`, 200},
	{"operator", `POST /v1/acquire {"name":"s/doc","owner":"two","timeout":"10m","shared":true}`, 200},
	{"operator", `POST /v1/acquire {"name":"s/daily","timeout":"10m","atLeast":"9m"}`, 200},
	{"operator", `POST /v1/release {"name":"s/daily","token":"9"}`, 200},
	{"operator", `GET /v1/list?prefix=s/`, 200},
	{"operator", `GET /v1/list?prefix=s/&after=s/daily&line=5`, 200},
	{"operator", `GET /v1/list?prefix=none/`, 200},
	{"operator", `GET /v1/watch?prefix=s/`, 200},

	// A numbered waiter keeps its queue position for 5 seconds after the response.
	{"operator", `POST /v1/acquire {"name":"s/doc","owner":"writer","wait":"1s","client":"lib","attempt":"3","lowestOpen":3}`, 409},
	{"operator", `GET /v1/get?name=s/doc&line=5`, 200},

	{"operator", `GET /v1/status`, 200},

	// Errors.
	{"operator", `POST /v1/acquire {"name":"a","timeout":"1 minute"}`, 400},
	{"operator", `POST /v1/acquire {"name":"a","timeuot":"1m"}`, 400},
	{"operator", `POST /v1/acquire {"name":""}`, 400},
	{"operator", `POST /v1/acquire {`, 400},
	{"operator", `POST /v1/acquire {"name":"` + strings.Repeat("x", 20_000) + `"}`, 413},
	{"operator", `GET /v1/get?name=a&line=-1`, 400},
	{"operator", `GET /v1/no-such-path`, 404},
	{"operator", `GET /v1/acquire`, 405},
	{"", `POST /v1/acquire {"name":"a"}`, 401},
	{"ci", `POST /v1/acquire {"name":"a"}`, 403},
	{"ci", `POST /v1/acquire {"name":"ci/1","timeout":"10m"}`, 200},
	{"ci", `POST /v1/acquire {"name":"ci/2","timeout":"10m"}`, 200},
	{"ci", `POST /v1/acquire {"name":"ci/3","timeout":"10m"}`, 429},

	// Multi-locks. The next token is 12.
	{"operator", `POST /v1/acquire {"name":"m/a","owner":"alice","timeout":"10m","atMost":"1h","attempt":"m1",` +
		`"also":[{"name":"m/pool","permits":3,"weight":2},{"name":"m/doc","shared":true}]}`, 200},
	{"operator", `POST /v1/acquire {"name":"m/b","owner":"bob","also":[{"name":"m/a"}]}`, 409},
	{"operator", `POST /v1/acquire {"name":"m/b","also":[{"name":"m/b"}]}`, 400},
	{"operator", `POST /v1/touch {"name":"m/pool","token":"12"}`, 200},
	{"operator", `GET /v1/list?prefix=m/&search=pool`, 200},

	// The numbered waiter keeps its reservation for 5 seconds after the response.
	{"operator", `POST /v1/acquire {"name":"m/b","owner":"bob","also":[{"name":"m/a"}],"wait":"1s",` +
		`"client":"lib","attempt":"4","lowestOpen":4}`, 409},
	{"operator", `GET /v1/get?name=m/b`, 200},
	{"operator", `POST /v1/release {"name":"m/b","client":"lib","attempt":"4","lowestOpen":4}`, 409},

	{"ci", `POST /v1/revoke {"name":"m/a","token":"12"}`, 403},
	{"operator", `POST /v1/revoke {"name":"m/a","token":"99"}`, 409},
	{"operator", `POST /v1/revoke {"name":"m/none","token":"12"}`, 404},
	{"operator", `POST /v1/revoke {"name":"m/a","token":"12","grace":"5m"}`, 200},
	{"operator", `POST /v1/touch {"name":"m/a","token":"12"}`, 200},
	{"operator", `POST /v1/revoke {"name":"m/a","token":"12"}`, 200},
	{"operator", `POST /v1/touch {"name":"m/a","token":"12"}`, 409},
	{"operator", `GET /v1/get?name=m/a`, 200},
	{"operator", `POST /v1/release {"name":"m/a","token":"12"}`, 200},

	{"operator", `GET /v1/history?prefix=m/&owner=ali&since=2020-01-01T00:00:00Z&until=2200-01-01T00:00:00Z`, 200},
	{"operator", `GET /v1/history?prefix=b&exact=true&token=3&pageSize=1`, 200},
	{"operator", `GET /v1/history?at=2020-01-01T00:00:00Z`, 200},
	{"operator", `GET /v1/history?pageToken=invalid`, 400},
	{"operator", `GET /v1/history/top?prefix=b&by=held`, 200},
	{"operator", `GET /v1/deadlocks?prefix=m/`, 200},

	// Durations in days, and minimum hold times in the history.
	{"operator", `POST /v1/acquire {"name":"days","owner":"alice","timeout":"1d12h","atLeast":"1d"}`, 200},
	{"operator", `POST /v1/release {"name":"days","token":"13"}`, 200},
	{"operator", `GET /v1/history?prefix=days`, 200},
	{"operator", `GET /v1/history/top?prefix=m/b`, 200}, // has only a failed wait

	// Batches and stale gets. The calls of a batch run in any order, so at most one of them is granted.
	{"operator", `POST /v1/batch {"calls":[{"method":"acquire","request":{"name":"batch","owner":"alice","timeout":"10m"}},` +
		`{"method":"acquire","request":{"name":"days","owner":"bob"}},` +
		`{"method":"acquire","request":{"name":"waits","wait":"1s"}}]}`, 200},
	{"operator", `POST /v1/batch {"calls":[{"method":"touch","request":{"name":"batch","token":"14"}},` +
		`{"method":"release","request":{"name":"none","token":"2"}}]}`, 200},
	{"operator", `POST /v1/batch {"calls":[{"method":"touch","request":{"name":"batch","token":"14"}},` +
		`{"method":"acquire","request":{"name":"mixed"}}]}`, 400},
	{"", `POST /v1/batch {"calls":[{"method":"acquire","request":{"name":"anonymous"}}]}`, 401},
	{"operator", `POST /v1/batch {"calls":[{"method":"release","request":{"name":"batch","token":"14"}}]}`, 200},
	{"operator", `GET /v1/get?name=none&stale`, 200},

	// "ttl" as the name of the TTL.
	{"operator", `POST /v1/acquire {"name":"ttl/only","owner":"alice","ttl":"10m"}`, 200},
	{"operator", `POST /v1/acquire {"name":"ttl/both","owner":"alice","ttl":"10m","timeout":"10m"}`, 200},
	{"operator", `POST /v1/acquire {"name":"ttl/conflict","ttl":"10m","timeout":"5m"}`, 400},

	// 1 and 0 as Boolean query parameters.
	{"operator", `GET /v1/get?name=none&stale=1`, 200},
	{"operator", `GET /v1/get?name=ttl/only&stale=0`, 200},

	// Limits.
	{"operator", `POST /v1/limit {"name":"s/pool","owner":"alice","limit":1,"attempt":"l1"}`, 200},
	{"operator", `POST /v1/limit {"name":"s/pool","owner":"alice","limit":1,"attempt":"l1"}`, 200},
	{"operator", `POST /v1/limit {"name":"frozen","owner":"alice","limit":0}`, 200},
	{"operator", `POST /v1/limit {"name":"frozen"}`, 400},
	{"ci", `POST /v1/limit {"name":"ci/1","limit":0}`, 403},
	{"operator", `POST /v1/acquire {"name":"frozen","owner":"bob"}`, 409},
	{"operator", `GET /v1/get?name=frozen`, 200},
	{"operator", `GET /v1/limits?prefix=s/`, 200},
	{"operator", `POST /v1/limit {"name":"frozen","clear":true}`, 200},
}

// TestHTTPResponses sends the same requests to a node of the previous release and a current one. The current node must
// return the same status, headers and JSON values. It may add fields.
func TestHTTPResponses(t *testing.T) {
	t.Parallel()
	oldNode := "http://" + startUpgradedNode(t, previous, "--access-file", recordedAccessFile)
	newNode := "http://" + startUpgradedNode(t, current, "--access-file", recordedAccessFile)
	var differences []string
	for _, call := range httpScenario {
		differences = append(differences, call.compare(t, oldNode, newNode)...)
	}
	httpResponses.expectExactly(t, differences)
}

// TestForwardingHTTP is like TestHTTPResponses, but sends the requests to a follower. It compares each route with the
// one between two nodes of the previous release.
func TestForwardingHTTP(t *testing.T) {
	t.Parallel()
	forRoutes(t, allRoutes, func(t *testing.T, via route) {
		oldNode := "https://" + route{previous, previous}.start(t, true)
		newNode := "https://" + via.start(t, true)
		for _, call := range httpScenario {
			if call.status == http.StatusRequestEntityTooLarge {
				continue // never forwarded, and the node may close the connection while the client still writes
			}
			// These requests read the follower's own state, which may be behind, so they are repeated.
			local := strings.HasPrefix(call.request, "GET /v1/watch") || strings.HasPrefix(call.request, "GET /v1/status")
			for end := time.Now().Add(waitTimeout); ; time.Sleep(50 * time.Millisecond) {
				differences := slices.DeleteFunc(call.compare(t, oldNode, newNode), httpResponses.isIntended)
				if len(differences) == 0 || !local || time.Now().After(end) {
					httpResponses.rejectUnintended(t, differences)
					break
				}
			}
		}
	})
}

// compare sends the call to two nodes, and returns the differences between their responses.
func (call httpCall) compare(t *testing.T, oldNode, newNode string) (differences []string) {
	t.Helper()
	want := send(t, oldNode, call)
	got := send(t, newNode, call)
	if want.status != call.status {
		t.Fatalf("%.120s: the previous release returned %v, but the scenario expects status %d", call.request, want, call.status)
	}
	for _, difference := range compareResponses(want, got) {
		differences = append(differences, fmt.Sprintf("%.120s: %s", call.request, difference))
	}
	return differences
}

type httpResponse struct {
	status int
	header http.Header
	body   any // decoded JSON; for an event stream, that of the first event
}

// send sends a call to the node at baseURL. With HTTPS, the node must use the recorded certificate.
func send(t *testing.T, baseURL string, call httpCall) httpResponse {
	t.Helper()
	method, rest, _ := strings.Cut(call.request, " ")
	target, body, _ := strings.Cut(rest, " ")
	request, err := http.NewRequestWithContext(t.Context(), method, baseURL+target, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if call.identity != "" {
		token, err := os.ReadFile(filepath.Join("testdata", call.identity+".token"))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	ca, err := os.ReadFile(recordedCA)
	if err != nil {
		t.Fatal(err)
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(ca)
	client := http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: trust}}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	var text io.Reader = response.Body
	if mediaType(response.Header) == "text/event-stream" {
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				text = strings.NewReader(data)
				break
			}
		}
	}
	result := httpResponse{status: response.StatusCode, header: response.Header}
	if err := json.NewDecoder(text).Decode(&result.body); err != nil {
		t.Fatalf("%.120s: status %d with an invalid body: %v", call.request, result.status, err)
	}
	return result
}

func mediaType(header http.Header) string {
	name, _, _ := mime.ParseMediaType(header.Get("Content-Type")) // empty if the header is invalid
	return name
}

func compareResponses(want, got httpResponse) (differences []string) {
	if got.status != want.status {
		return []string{fmt.Sprintf("status is %d, was %d; body: %v", got.status, want.status, got.body)}
	}
	if now, was := mediaType(got.header), mediaType(want.header); now != was {
		differences = append(differences, fmt.Sprintf("content type is %q, was %q", now, was))
	}
	for _, name := range []string{"Allow", "Retry-After", "WWW-Authenticate", "Sema-Client-Id", "Sema-Leader"} {
		if want.header.Get(name) != "" && got.header.Get(name) == "" {
			differences = append(differences, "header "+name+" is missing")
		}
	}
	return append(differences, compareJSON("body", "", want.body, got.body)...)
}

// variableFields are the JSON fields whose values are prose or differ between runs. Only their types are compared.
var variableFields = []string{
	"message", "faultTolerantReason", // prose
	"clusterId", "term", "commitIndex", "appliedIndex", "raftAddr", "grpcAddr", "member", "access", "version",
	"featureLevel", "maxFeatureLevel",
	"stateBytes", "stateLimitBytes", "waitingLimit", "diskFreeBytes", "diskNeededBytes",
	"expiresIn", "renewableFor", "waited", "held", "duration", "rules",
	"file", "sha256", "bytes", "index", "clusterTime", "left", // of a backup
}

// compareJSON reports the parts of want that are missing or different in got. Both are values of the named field.
func compareJSON(path, field string, want, got any) (differences []string) {
	changed := []string{fmt.Sprintf("%s is %#v, was %#v", path, got, want)}
	if reflect.TypeOf(want) != reflect.TypeOf(got) {
		return changed
	}
	switch want := want.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(want)) {
			if key != "warnings" { // depends on the machine
				differences = append(differences, compareJSON(path+"."+key, key, want[key], got.(map[string]any)[key])...)
			}
		}
		return differences
	case []any:
		if len(want) != len(got.([]any)) {
			return changed
		}
		for i := range want {
			differences = append(differences, compareJSON(fmt.Sprintf("%s[%d]", path, i), field, want[i], got.([]any)[i])...)
		}
		return differences
	}
	// The node's count of waiters depends on how soon it notices that a request has ended.
	variable := slices.Contains(variableFields, field) || strings.HasSuffix(path, ".room.waiting")
	bothTimes := isTime(want) && isTime(got)
	if want == got || variable || bothTimes {
		return nil
	}
	return changed
}

func isTime(value any) bool {
	text, _ := value.(string)
	_, err := time.Parse(time.RFC3339Nano, text)
	return err == nil
}
