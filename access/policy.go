package access

import (
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/semanode/sema"
)

// Policy is the content of an access file. It never changes.
type Policy struct {
	identities map[string]*Identity
	byToken    map[uint64][]credential // by the first bytes of the hash
	byName     map[certName]*Identity
	cluster    ClusterLimits
	required   bool
	sum        [sha256.Size]byte
}

// Required reports whether no new node may join without an access file.
func (p *Policy) Required() bool { return p.required }

// Sum returns the SHA-256 of the access file.
func (p *Policy) Sum() [sha256.Size]byte { return p.sum }

// certName is a name in a certificate.
type certName struct{ kind, value string }

// The kinds, as in the access file.
const (
	kindCN  = "cn"
	kindDNS = "dns"
	kindURI = "uri"
)

// Identity is a person or a program that the access file names.
type Identity struct {
	name    string
	names   [Admin]prefixes // by right, for those that are about names
	admin   bool
	limits  Limits
	cluster ClusterLimits
}

// Limits are the limits of one identity. Zero means no limit.
type Limits struct {
	// Holds limits its holds and tickets together, in the whole cluster, because a ticket becomes a
	// hold without a further request.
	Holds uint32
	// Tickets limits its tickets.
	Tickets uint32
	// Requests limits how many calls per second each node accepts from it on average, and Burst how
	// many at once.
	Requests, Burst uint32
	// Clients limits as how many different clients it makes calls to a node, within one to two
	// times [ClientRetention].
	Clients uint32
}

// ClusterLimits are the limits for all identities together. Zero means no limit.
type ClusterLimits struct {
	Holds uint32 // all holds
	Names uint32 // names that somebody holds
}

// Counts reports whether there are limits for which the cluster has to count holds. Those on
// requests and clients are not among them, as each node counts these for itself.
func (p *Policy) Counts() bool {
	if p.cluster != (ClusterLimits{}) {
		return true
	}
	for _, id := range p.identities {
		if id.limits.Holds > 0 || id.limits.Tickets > 0 {
			return true
		}
	}
	return false
}

// Name returns the identity's name.
func (id *Identity) Name() string { return id.name }

// Limits returns the identity's limits.
func (id *Identity) Limits() Limits { return id.limits }

// Cluster returns the limits of everybody together, as the same file has them.
func (id *Identity) Cluster() ClusterLimits { return id.cluster }

// May returns nil if the identity has the right on the name, and a [sema.DeniedError] otherwise. [Admin] is
// not about names, so the name does not matter for it.
func (id *Identity) May(right Right, name string) error {
	if id.Has(right, name) {
		return nil
	}
	if right >= Admin {
		name = ""
	}
	return &sema.DeniedError{Identity: id.name, Right: right.String(), Name: name}
}

// Has reports the same as [Identity.May].
func (id *Identity) Has(right Right, name string) bool {
	return right == Admin && id.admin || right < Admin && id.names[right].cover(name)
}

// MayAnywhere returns nil if there is any name on which the identity has the right.
func (id *Identity) MayAnywhere(right Right) error {
	if right == Admin && id.admin || right < Admin && len(id.names[right]) > 0 {
		return nil
	}
	return &sema.DeniedError{Identity: id.name, Right: right.String()}
}

// Within restricts a prefix to the names on which the identity has the right. It returns prefixes that cover
// exactly those: the given one if the right covers all of it. If there are none, the error is a
// [sema.DeniedError].
func (id *Identity) Within(right Right, prefix string) ([]string, error) {
	if right < Admin {
		if within := id.names[right].within(prefix); len(within) > 0 {
			return within, nil
		}
	}
	return nil, &sema.DeniedError{Identity: id.name, Right: right.String(), Name: prefix}
}

// credential is the hash of a token, and the identity that has the token.
type credential struct {
	hash Hash
	id   *Identity
}

// ByToken returns the identity that has this token. The error matches [sema.ErrUnauthenticated].
//
// It compares hashes, and in constant time. A map finds candidates by the first 8 bytes of the hash. How
// long that takes could tell an attacker that some hash in the file has the same first 8 bytes as that of
// the token they tried. That does not help: they would still have to find a token for the other 192 bits.
func (p *Policy) ByToken(text string) (*Identity, error) {
	token, err := ParseToken(text)
	if err != nil {
		return nil, unauthenticated("malformed token")
	}
	hash := token.Hash()
	var found *Identity
	for _, s := range p.byToken[hash.index()] { // nearly always one, and never only some
		if subtle.ConstantTimeCompare(s.hash[:], hash[:]) == 1 {
			found = s.id
		}
	}
	if found == nil {
		return nil, unauthenticated("unknown token")
	}
	return found, nil
}

func (h Hash) index() uint64 { return binary.BigEndian.Uint64(h[:]) }

// ByCertificate returns the identity that a certificate names. The caller has verified the certificate. One
// that names several identities is refused, as any choice would be a guess. The error matches
// [sema.ErrUnauthenticated].
func (p *Policy) ByCertificate(cert *x509.Certificate) (*Identity, error) {
	var found *Identity
	several := false
	look := func(kind, value string) {
		id := p.byName[certName{kind, value}]
		if id == nil || id == found {
			return
		}
		several = several || found != nil
		found = id
	}
	look(kindCN, cert.Subject.CommonName)
	for _, name := range cert.DNSNames {
		look(kindDNS, name)
	}
	for _, uri := range cert.URIs {
		look(kindURI, uri.String())
	}
	switch {
	case several:
		return nil, unauthenticated("the certificate matches more than one identity")
	case found == nil:
		return nil, unauthenticated("the certificate matches no identity in the access file")
	}
	return found, nil
}

// ByName returns the identity with this name, nil if there is none.
func (p *Policy) ByName(name string) *Identity { return p.identities[name] }

func unauthenticated(why string) error { return fmt.Errorf("%w: %s", sema.ErrUnauthenticated, why) }

// tooManyRequests is the error for a call beyond the rate.
func tooManyRequests(id *Identity, wait time.Duration) error {
	return &sema.LimitError{Of: "requests per second for identity " + id.name, Most: uint64(id.limits.Requests), RetryAfter: wait.Round(time.Millisecond)}
}
