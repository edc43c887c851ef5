//go:build linux

package nodes

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/semanode/sema/internal/testutil/jwttest"
	"github.com/semanode/sema/tests/conformance/internal/poll"
)

// trustKeys adds an issuer with this key set, unless it is empty, to the node's next access file.
func (n *Node) trustKeys(keySet string) error {
	if keySet == "" {
		return nil
	}
	path := n.accessPath + ".keys"
	n.issuers = jwttest.Issuers(path)
	return jwttest.Replace(path, keySet)
}

// AwaitAccepted waits until the node accepts a token.
func (n *Node) AwaitAccepted(ctx context.Context, token string) error {
	return poll.Until(ctx, func(ctx context.Context) error {
		return n.callAt(ctx, n.clientAddr, token, "get?stale&name=ready", nil, nil)
	})
}

// Rejects reports whether the node responds to a token with UNAUTHENTICATED.
func (n *Node) Rejects(ctx context.Context, token string) bool {
	err := n.callAt(ctx, n.clientAddr, token, "get?stale&name=ready", nil, nil)
	return statusCode(err) == http.StatusUnauthorized
}

// RejectJWTs makes this node reject every JWT of a key, with the same code as a node whose clock is wrong.
func (n *Node) RejectJWTs(ctx context.Context, key jwttest.Key) error {
	n.issuers = strings.Replace(n.issuers, jwttest.Audience, "another-audience", 1)
	if err := n.writeAccessFile(); err != nil {
		return err
	}
	return poll.Until(ctx, func(ctx context.Context) error {
		if !n.Rejects(ctx, key.Sign(nil)) {
			return fmt.Errorf("%s does not reject a JWT", n.ID)
		}
		return nil
	})
}
