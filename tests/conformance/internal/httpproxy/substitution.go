package httpproxy

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/semanode/sema/internal/wire/semav1"
)

// Carrier is the kind of response that carries a result.
type Carrier string

// The carriers.
const (
	Single Carrier = "an HTTP response"
	Batch  Carrier = "a batch"
	GRPC   Carrier = "a gRPC response or the stream"
	// TouchAll is the response to that gRPC method. Its results identify their locks only by the time of the grant.
	TouchAll Carrier = "a TouchAll response"
)

// Substitution replaces the results of acquires and renewals by the result of another request. The node still executes
// each request. Errors and the results of releases pass unchanged.
type Substitution struct {
	times int
	body  json.RawMessage // the other request's result in the HTTP API
	info  *semav1.Info    // the same in gRPC

	mu      sync.Mutex
	results map[string]int // how many have arrived from the node, by the owner that they name
	hits    map[Carrier]int
}

// Substitute replaces the first results, as many as times, for each owner. grant is the body of a successful
// response to /v1/acquire, which has the same form as that of a renewal. It ends any earlier substitution.
func (p *Proxy) Substitute(times int, grant json.RawMessage) (*Substitution, error) {
	info, err := parseGrant(grant)
	if err != nil {
		return nil, fmt.Errorf("invalid grant %s: %w", grant, err)
	}
	s := &Substitution{
		times:   times,
		body:    grant,
		info:    info,
		results: map[string]int{},
		hits:    map[Carrier]int{},
	}
	p.substitution.Store(s)
	return s, nil
}

// Hits returns how many results were replaced in one kind of response.
func (s *Substitution) Hits(c Carrier) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hits[c]
}

// Total returns how many results were replaced.
func (s *Substitution) Total() int {
	return s.Hits(Single) + s.Hits(Batch) + s.Hits(GRPC) + s.Hits(TouchAll)
}

// Passed reports whether a true result for an owner has followed the replaced ones.
func (s *Substitution) Passed(owner string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.results[owner] > s.times
}

// replaces counts a result and reports whether to replace it. A nil Substitution replaces none.
func (s *Substitution) replaces(owner string, c Carrier) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.results[owner]++
	if s.results[owner] > s.times {
		return false
	}
	s.hits[c]++
	return true
}

func parseGrant(body json.RawMessage) (*semav1.Info, error) {
	var grant struct {
		Name, Owner, Timeout            string
		Token                           uint64 `json:"token,string"`
		CreatedAt, UpdatedAt, ExpiresAt time.Time
	}
	if err := json.Unmarshal(body, &grant); err != nil {
		return nil, err
	}
	ttl, err := time.ParseDuration(grant.Timeout)
	if err != nil {
		return nil, err
	}
	return &semav1.Info{
		Status:    semav1.Status_ACQUIRED,
		Name:      grant.Name,
		Owner:     grant.Owner,
		Timeout:   durationpb.New(ttl),
		Token:     grant.Token,
		CreatedAt: timestamppb.New(grant.CreatedAt),
		UpdatedAt: timestamppb.New(grant.UpdatedAt),
		ExpiresAt: timestamppb.New(grant.ExpiresAt),
	}, nil
}
