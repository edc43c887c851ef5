//go:build !unix

package process

func hasEnded(int) bool { return false }
