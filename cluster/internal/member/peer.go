package member

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
)

// Peer is an initial member of a cluster.
type Peer struct {
	ID   string
	Addr string // host:port at which other nodes reach its Raft port
}

// ParsePeers parses a list such as "n1=10.0.0.1:7373,n2=10.0.0.2:7373".
func ParsePeers(list string) ([]Peer, error) {
	if list == "" {
		return nil, nil
	}
	var peers []Peer
	for item := range strings.SplitSeq(list, ",") {
		id, addr, ok := strings.Cut(strings.TrimSpace(item), "=")
		if !ok || id == "" || addr == "" {
			return nil, Invalid("peers", item, "ID=HOST:PORT, separated by commas")
		}
		peers = append(peers, Peer{ID: id, Addr: addr})
	}
	return peers, nil
}

// FormatPeers is the inverse of [ParsePeers]. It sorts by ID, so the result does not depend on the
// order of peers.
func FormatPeers(peers []Peer) string {
	sorted := slices.SortedFunc(slices.Values(peers), func(a, b Peer) int { return strings.Compare(a.ID, b.ID) })
	items := make([]string, len(sorted))
	for i, p := range sorted {
		items[i] = p.ID + "=" + p.Addr
	}
	return strings.Join(items, ",")
}

// ValidatePeers checks a list of peers and returns all errors, joined. Each is a [sema.InvalidError].
func ValidatePeers(peers []Peer) error {
	var errs []error
	ids := map[string]bool{}
	addrs := map[string]bool{}
	for _, p := range peers {
		errs = append(errs, ValidateID("peers", p.ID), ValidateAddr("peers", p.Addr))
		if ids[p.ID] {
			errs = append(errs, Invalid("peers", p.ID, "unique IDs"))
		}
		if addrs[p.Addr] {
			errs = append(errs, Invalid("peers", p.Addr, "unique addresses"))
		}
		ids[p.ID] = true
		addrs[p.Addr] = true
	}
	return errors.Join(errs...)
}

// ValidateFounder is [ValidatePeers] for a list that must contain this node.
func ValidateFounder(id string, peers []Peer) error {
	err := ValidatePeers(peers)
	if !slices.ContainsFunc(peers, func(p Peer) bool { return p.ID == id }) {
		err = errors.Join(err, Invalid("peers", FormatPeers(peers), "a list that includes this node ("+strconv.Quote(id)+")"))
	}
	return err
}

// ValidateID checks a node ID. field names the setting in the error.
func ValidateID(field, id string) error {
	ok := len(id) >= 1 && len(id) <= 64
	for _, r := range id {
		alphanumeric := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9')
		ok = ok && (alphanumeric || strings.ContainsRune("._-", r))
	}
	if !ok {
		return Invalid(field, id, "an ID of 1 to 64 characters from a-z A-Z 0-9 . _ -")
	}
	return nil
}

// ValidateAddr checks an address at which other machines connect.
func ValidateAddr(field, addr string) error { return validateAddr(field, addr, false) }

// ValidateListenAddr checks an address to listen on. The host may be empty, and port 0 selects a free
// port.
func ValidateListenAddr(field, addr string) error { return validateAddr(field, addr, true) }

func validateAddr(field, addr string, listens bool) error {
	host, port, err := net.SplitHostPort(addr)
	if err == nil {
		n, err := strconv.ParseUint(port, 10, 16)
		switch {
		case err != nil:
		case listens, host != "" && n > 0:
			return nil
		case host != "":
			return Invalid(field, addr, "HOST:PORT with a port other than 0")
		}
	}
	return Invalid(field, addr, "HOST:PORT")
}

// Invalid returns the error for an invalid setting. It truncates the value, which can be megabytes
// long.
func Invalid(field, value, limit string) error {
	if len(value) > 256 {
		value = fmt.Sprintf("%s… (%d bytes)", value[:256], len(value))
	}
	return &sema.InvalidError{Field: field, Value: value, Limit: limit}
}
