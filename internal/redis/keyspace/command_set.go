package keyspace

import (
	"slices"
	"strings"
)

// A script can make up any number of command names, of any length. These limits bound the memory and the log.
const (
	maxCommandNames     = 64
	maxCommandNameBytes = 32
)

// commandSet is a set of up to maxCommandNames names. The zero value is empty.
type commandSet []string

// add adds a name and returns true, unless the set contains it or is full.
func (s *commandSet) add(name string) bool {
	if len(*s) == maxCommandNames || slices.Contains(*s, name) {
		return false
	}
	*s = append(*s, name)
	return true
}

// loggedName returns the name of a command, truncated and in upper case.
func loggedName(command []byte) string {
	length := min(len(command), maxCommandNameBytes)
	return strings.ToUpper(string(command[:length]))
}
