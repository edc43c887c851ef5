// Token acquires a lock from a cluster with access control, and authenticates with an access token
// instead of a certificate. Create the token with "semanode token new nightly".
package main

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/transport/tlsfiles"
)

var endpoints = []string{"10.0.0.1:7362", "10.0.0.2:7362", "10.0.0.3:7362"}

func main() {
	files, err := tlsfiles.Open(tlsfiles.Config{Use: tlsfiles.Client, CA: "ca.pem"}) // access tokens require TLS
	if err != nil {
		log.Fatal(err)
	}
	defer files.Close()

	c, err := client.New(client.Config{
		Endpoints:   endpoints,
		Credentials: files.Credentials(""),
		TokenSource: client.TokenFile("nightly.token"), // reloaded when the file changes
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	lock, err := c.Lock(ctx, "nightly-report", client.LockOptions{})
	switch {
	case errors.Is(err, sema.ErrUnauthenticated):
		log.Fatal("the cluster rejected the access token: ", err)
	case errors.Is(err, sema.ErrDenied):
		log.Fatal("no permission to acquire this lock: ", err)
	case err != nil:
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)
	fmt.Println("holding under token", lock.Token())
}
