// Package saved records the settings of the standard logger just before capnslog replaces them.
//
// Of the packages whose imports are initialized, Go initializes the first by import path. This package waits for log and
// net, as log/syslog does, and sorts before it. It therefore precedes capnslog, which imports log/syslog except on Windows.
package saved

import (
	"log"
	_ "net" // delays initialization, so that the program's own settings are included
)

// The settings of the standard logger.
var (
	Writer = log.Writer()
	Flags  = log.Flags()
	Prefix = log.Prefix()
)
