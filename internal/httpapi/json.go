package httpapi

import (
	"github.com/semanode/sema"
	"github.com/semanode/sema/transport"
)

// ChangeToJSON converts a change to the value that an HTTP watch encodes as JSON.
func ChangeToJSON(c sema.Change) any { return changeToJSON(c) }

// SemaphoreToJSON converts a semaphore to the value that the HTTP API encodes as JSON.
func SemaphoreToJSON(s sema.Semaphore) any { return semaphoreToJSON(s) }

// StatusToJSON converts a cluster's status to the value that the HTTP API encodes as JSON.
func StatusToJSON(st transport.ClusterStatus) any { return statusToJSON(st) }
