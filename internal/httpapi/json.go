package httpapi

import "github.com/semanode/sema"

// ChangeToJSON converts a change to the value that an HTTP watch encodes as JSON.
func ChangeToJSON(c sema.Change) any { return changeToJSON(c) }

// SemaphoreToJSON converts a semaphore to the value that the HTTP API encodes as JSON.
func SemaphoreToJSON(s sema.Semaphore) any { return semaphoreToJSON(s) }
