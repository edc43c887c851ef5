//go:build linux

package nodes

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/testutil/jwttest"
	"github.com/semanode/sema/tests/conformance/internal/poll"
)

// requestBurst lets a scenario start its clients before [Config.RequestRate] has an effect.
const requestBurst = 200

// NewAccessToken returns a random token for [Config.AccessTokens].
func NewAccessToken() string {
	var random [secret.TokenRandom]byte
	rand.Read(random[:])
	return secret.NewToken(random)
}

// RejectTokens removes access tokens from the access file of this node only, and waits until the node rejects them.
func (n *Node) RejectTokens(ctx context.Context, tokens ...string) error {
	n.clientTokens = slices.DeleteFunc(n.clientTokens, func(token string) bool { return slices.Contains(tokens, token) })
	if err := n.writeAccessFile(); err != nil {
		return err
	}
	return poll.Until(ctx, func(ctx context.Context) error {
		for _, token := range tokens {
			err := n.callAt(ctx, n.clientAddr, token, "get?stale&name=ready", nil, nil)
			if statusCode(err) != http.StatusUnauthorized {
				return fmt.Errorf("%s does not reject a removed access token: the error is %v", n.ID, err)
			}
		}
		return nil
	})
}

// AcceptToken adds an access token to the access file of this node only, and waits until the node accepts it.
func (n *Node) AcceptToken(ctx context.Context, token string) error {
	n.clientTokens = append(n.clientTokens, token)
	if err := n.writeAccessFile(); err != nil {
		return err
	}
	return n.AwaitAccepted(ctx, token)
}

// ExhaustRate sends requests with an access token until the node rejects one because of [Config.RequestRate]. It returns
// how many the node has accepted.
func (n *Node) ExhaustRate(ctx context.Context, token string) (accepted int, err error) {
	for accepted = range 2 * requestBurst {
		err = n.callAt(ctx, n.clientAddr, token, "get?stale&name=ready", nil, nil)
		if statusCode(err) == http.StatusTooManyRequests {
			return accepted, nil
		}
		if err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("%s does not limit the request rate", n.ID)
}

// writeAccessFile replaces the file atomically, because the node reloads it.
func (n *Node) writeAccessFile() error {
	const format = `%sidentities: [%s]
rules: [{who: ["*"], names: [""], rights: [read, acquire, force]}]
`
	next := n.accessPath + ".new"
	if err := os.WriteFile(next, fmt.Appendf(nil, format, n.issuers, n.identities()), 0o600); err != nil {
		return err
	}
	return os.Rename(next, n.accessPath)
}

// identities returns the entries of the access file. The suite shares the clients' identity, unless that has a limit.
func (n *Node) identities() string {
	if n.requestRate == 0 {
		tokens := append([]string{n.suiteToken}, n.clientTokens...)
		if n.issuers != "" {
			return fmt.Sprintf("{name: conformance, tokens: [%s], %s}", digests(tokens...), jwttest.Subjects)
		}
		return fmt.Sprintf("{name: conformance, tokens: [%s]}", digests(tokens...))
	}
	const format = "{name: suite, tokens: [%s]}, {name: clients, tokens: [%s], limits: {requests-per-second: %d, burst: %d}}"
	return fmt.Sprintf(format, digests(n.suiteToken), digests(n.clientTokens...), n.requestRate, requestBurst)
}

func digests(tokens ...string) string {
	var quoted []string
	for _, token := range tokens {
		quoted = append(quoted, fmt.Sprintf(`"sha256:%x"`, sha256.Sum256([]byte(token))))
	}
	return strings.Join(quoted, ", ")
}
