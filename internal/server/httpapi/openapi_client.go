//go:build ignore

// Openapi_client acquires a lock using a client that is generated from openapi.json. It shows that the
// document is complete and that code generators can use it. TestGeneratedClient runs it as follows:
//
//	go tool -modfile=tools/go.mod oapi-codegen -generate types,client -package main internal/server/httpapi/openapi.json >client.go
//	go run -modfile=tools/go.mod internal/server/httpapi/openapi_client.go client.go http://127.0.0.1:7362
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
)

func main() {
	if err := run(context.Background(), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, node string) error {
	c, err := NewClientWithResponses(node)
	if err != nil {
		return err
	}
	name := "generated"
	owner := "host-a"
	timeout := "1m"
	mine, err := c.AcquireWithResponse(ctx, AcquireRequest{Name: name, Owner: &owner, Timeout: &timeout})
	if err != nil {
		return err
	}
	if mine.JSON200 == nil {
		return fmt.Errorf("acquire: %s", mine.Body)
	}
	hold := HoldRequest{Name: name, Token: mine.JSON200.Token}

	theirs, err := c.AcquireWithResponse(ctx, AcquireRequest{Name: name})
	if err != nil {
		return err
	}
	if theirs.JSON409 == nil || *theirs.JSON409.Holder != owner {
		return fmt.Errorf("acquire what host-a holds: %s", theirs.Body)
	}

	line := 10
	seen, err := c.GetWithResponse(ctx, &GetParams{Name: name, Line: &line})
	if err != nil {
		return err
	}
	if seen.JSON200 == nil || len(seen.JSON200.Holders) != 1 || seen.JSON200.Holders[0].HolderToken != hold.Token {
		return fmt.Errorf("get: %s", seen.Body)
	}

	touched, err := c.TouchWithResponse(ctx, hold)
	if err != nil {
		return err
	}
	released, err := c.ReleaseWithResponse(ctx, ReleaseRequest{Name: name, Token: &hold.Token})
	if err != nil {
		return err
	}
	if touched.JSON200 == nil || released.JSON200 == nil {
		return fmt.Errorf("touch: %s, release: %s", touched.Body, released.Body)
	}
	late, err := c.TouchWithResponse(ctx, hold)
	if err != nil {
		return err
	}
	if late.JSON409 == nil || late.JSON409.Error.Code != "NOT_HELD" {
		return errors.New("a hold that has ended can be touched: " + string(late.Body))
	}
	fmt.Printf("held and released %q under token %s\n", name, hold.Token)
	return nil
}
