package settings

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema"
)

// A lock's TTL has two flag names. --timeout is the original one, which is easily misread as a limit
// on the wait.
const (
	ttlFlag     = "ttl"
	timeoutFlag = "timeout"
)

// AddTTL adds --ttl and --timeout to cmd. After [Load], *ttl holds the value of whichever was given.
func AddTTL(cmd *cobra.Command, ttl *time.Duration) {
	cmd.Flags().Duration(ttlFlag, sema.DefaultTimeout, "time until the lock expires unless it is renewed, 100ms to 7d")
	cmd.Flags().DurationVar(ttl, timeoutFlag, sema.DefaultTimeout, "same as --ttl; if both are set, they must be equal")
}

// mergeTTL copies the value of --ttl to --timeout. It returns an error if both are set and differ.
func mergeTTL(flags *pflag.FlagSet) error {
	if !flags.Changed(ttlFlag) {
		return nil
	}
	ttl := flags.Lookup(ttlFlag)
	timeout := flags.Lookup(timeoutFlag)
	if timeout.Changed && ttl.Value.String() != timeout.Value.String() {
		return fmt.Errorf("--ttl %s conflicts with --timeout %s: both set the lock's TTL, so use only one", ttl.Value, timeout.Value)
	}
	return timeout.Value.Set(ttl.Value.String())
}
