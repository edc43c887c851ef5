package settings

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/internal/lib/text/days"
)

// AcceptDays makes the duration flags of all commands accept days, and with them their variables and config keys.
func AcceptDays(root *cobra.Command) {
	for cmd := range Commands(root) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			f.Value = daysValue{f.Value}
			if f.DefValue == "0s" {
				f.DefValue = "0" // the help omits "0s" only for pflag's own type
			}
		})
	}
}

type daysValue struct{ pflag.Value }

func (v daysValue) Set(text string) error {
	d, err := days.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
