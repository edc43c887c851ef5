//go:build linux

package nodes

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/poll"
)

// Lock is the state of a lock in the cluster.
type Lock struct {
	Holders      []Holder      `json:"holders"`
	Queue        []Waiter      `json:"line"`
	Reservations []Reservation `json:"reservations"`
}

// Reservation is a multi-lock that has reserved a lock and waits for another.
type Reservation struct {
	Owner      string `json:"owner"`
	WaitingFor string `json:"waitingFor"`
}

// Holder is a client that holds a lock.
type Holder struct {
	Owner     string    `json:"owner"`
	Token     uint64    `json:"holderToken,string"`
	CreatedAt time.Time `json:"createdAt"`
	RenewedAt time.Time `json:"updatedAt"`
	Expired   bool      `json:"expired"`
}

// Waiter is a client in the queue of a lock.
type Waiter struct {
	Owner string `json:"owner"`
}

// Get returns the state of a lock.
func (n *Node) Get(ctx context.Context, name string) (Lock, error) {
	var lock Lock
	err := n.call(ctx, "get?line=100&name="+url.QueryEscape(name), nil, &lock)
	return lock, err
}

// EndCause returns how the lock with the given token ended according to the lock history, such as "released" or
// "expired".
func (n *Node) EndCause(ctx context.Context, token uint64) (string, error) {
	var history struct{ Records []struct{ End string } }
	if err := n.call(ctx, "history?token="+strconv.FormatUint(token, 10), nil, &history); err != nil {
		return "", err
	}
	if len(history.Records) != 1 {
		return "", fmt.Errorf("the history has %d records of token %d", len(history.Records), token)
	}
	return history.Records[0].End, nil
}

// Acquire waits for an exclusive lock with a TTL of one hour, and returns its token. It retries across leader changes.
func (n *Node) Acquire(ctx context.Context, name, owner string) (uint64, error) {
	request := fields{"name": name, "owner": owner, "timeout": "1h", "wait": "1h", "attempt": rand.Text()}
	var grant struct {
		Token uint64 `json:"token,string"`
	}
	for {
		err := n.call(ctx, "acquire", request, &grant)
		if statusCode(err) < http.StatusInternalServerError || ctx.Err() != nil {
			return grant.Token, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// Grant acquires a free lock with a TTL of one hour, and returns the body of the response.
func (n *Node) Grant(ctx context.Context, name, owner string) (body json.RawMessage, err error) {
	err = n.call(ctx, "acquire", fields{"name": name, "owner": owner, "timeout": "1h"}, &body)
	return body, err
}

// Abandon acquires a free lock with the shortest TTL, and never renews or releases it.
func (n *Node) Abandon(ctx context.Context, name, owner string) error {
	return n.call(ctx, "acquire", fields{"name": name, "owner": owner, "timeout": "100ms"}, new(struct{}))
}

// AbandonPermit acquires a free permit with the shortest TTL, and never renews or releases it.
func (n *Node) AbandonPermit(ctx context.Context, name, owner string, permits int) error {
	return n.call(ctx, "acquire", fields{"name": name, "owner": owner, "timeout": "100ms", "permits": permits}, new(struct{}))
}

// RenewThroughProxy renews a lock once. Unlike all other calls, it is subject to the faults of the client under test.
func (n *Node) RenewThroughProxy(ctx context.Context, name string, token uint64) error {
	return n.callAt(ctx, n.Proxy.Addr(), n.suiteToken, "touch", fields{"name": name, "token": strconv.FormatUint(token, 10)}, nil)
}

// Release releases a lock. It retries across leader changes, and succeeds if the lock is no longer held.
func (n *Node) Release(ctx context.Context, name string, token uint64) error {
	return n.end(ctx, "release", name, token)
}

// ForceRelease is like Release, for another client's lock.
func (n *Node) ForceRelease(ctx context.Context, name string, token uint64) error {
	return n.end(ctx, "force-release", name, token)
}

// Revoke ends the renewals of a lock after the grace period. It retries across leader changes.
func (n *Node) Revoke(ctx context.Context, name string, token uint64, grace time.Duration) error {
	request := fields{"name": name, "token": strconv.FormatUint(token, 10), "grace": grace.String()}
	return poll.Until(ctx, func(ctx context.Context) error { return n.call(ctx, "revoke", request, nil) })
}

// RevokeIfHeld is like Revoke without a grace period, but also succeeds if the lock is no longer held.
func (n *Node) RevokeIfHeld(ctx context.Context, name string, token uint64) error {
	return n.end(ctx, "revoke", name, token)
}

func (n *Node) end(ctx context.Context, path, name string, token uint64) error {
	return poll.Until(ctx, func(ctx context.Context) error {
		err := n.call(ctx, path, fields{"name": name, "token": strconv.FormatUint(token, 10)}, nil)
		if code := statusCode(err); code == http.StatusConflict || code == http.StatusNotFound {
			return nil
		}
		return err
	})
}

// Status is one node's view of the cluster.
type Status struct {
	Leader       string // the ID of the leader, or "" if the node can reach none
	Waiting      int    // number of calls that are waiting at this node
	WaitingLimit int    // maximum number of waiting calls that fit in its memory

	Advertised map[string]string // the address for clients, by node ID
}

// Status returns the node's view of the cluster.
func (n *Node) Status(ctx context.Context) (Status, error) {
	var response struct {
		Nodes []struct {
			ID, GRPCAddr string
			Leader       bool
			Room         struct{ Waiting, WaitingLimit int }
		}
	}
	status := Status{Advertised: map[string]string{}}
	err := n.call(ctx, "status", nil, &response)
	for _, node := range response.Nodes {
		status.Advertised[node.ID] = node.GRPCAddr
		if node.Leader {
			status.Leader = node.ID
		}
		if node.ID == n.ID {
			status.Waiting = node.Room.Waiting
			status.WaitingLimit = node.Room.WaitingLimit
		}
	}
	return status, err
}

// ReportsLeader reports whether the node's response to a waiter's probe names a leader.
func (n *Node) ReportsLeader(ctx context.Context) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.clientAddr+"/v1/get?stale&name=ready", nil)
	if err != nil {
		return false, err
	}
	resp, err := n.transport.RoundTrip(req)
	if err != nil {
		return false, fmt.Errorf("probe %s: %w", n.ID, err)
	}
	defer resp.Body.Close()
	return resp.Header.Get("Sema-Leader") != "none", nil
}

type fields map[string]any

// call sends one HTTP request directly to the node, bypassing its proxy. It is a GET if request is nil.
func (n *Node) call(ctx context.Context, path string, request fields, response any) error {
	return n.callAt(ctx, n.clientAddr, n.suiteToken, path, request, response)
}

func (n *Node) callAt(ctx context.Context, addr, accessToken, path string, request fields, response any) error {
	method := http.MethodGet
	body := []byte(nil)
	if request != nil {
		method = http.MethodPost
		body, _ = json.Marshal(request) // only strings, numbers and booleans
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+"/v1/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if accessToken != "" {
		req.Header.Set("Authorization", "Bearer "+accessToken)
	}
	resp, err := n.transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s at %s: %w", path, n.ID, err)
	}
	defer resp.Body.Close()
	switch body, err := io.ReadAll(resp.Body); {
	case err != nil:
		return fmt.Errorf("%s at %s: %w", path, n.ID, err)
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("%s at %s: %w: %s", path, n.ID, statusError(resp.StatusCode), body)
	case response != nil:
		return json.Unmarshal(body, response)
	}
	return nil
}

// statusError is an HTTP status other than 200.
type statusError int

func (e statusError) Error() string { return "HTTP status " + strconv.Itoa(int(e)) }

func statusCode(err error) int {
	status, _ := errors.AsType[statusError](err)
	return int(status)
}
