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

	"github.com/semanode/sema/conformance/internal/poll"
	"github.com/semanode/sema/internal/text/secret"
)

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

// writeAccessFile gives the suite and the clients one identity with all permissions on locks. It replaces the file
// atomically, because the node reloads it.
func (n *Node) writeAccessFile() error {
	const format = `identities: [{name: conformance, tokens: [%s]}]
rules: [{who: [conformance], names: [""], rights: [read, acquire, force]}]
`
	var digests []string
	for _, token := range append([]string{n.suiteToken}, n.clientTokens...) {
		digests = append(digests, fmt.Sprintf(`"sha256:%x"`, sha256.Sum256([]byte(token))))
	}
	next := n.accessPath + ".new"
	if err := os.WriteFile(next, fmt.Appendf(nil, format, strings.Join(digests, ", ")), 0o600); err != nil {
		return err
	}
	return os.Rename(next, n.accessPath)
}
