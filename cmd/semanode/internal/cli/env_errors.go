package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// flagInText matches the flags that an error mentions.
var flagInText = regexp.MustCompile(`--[a-z][a-z-]*[a-z]`)

// nameVariables adds to err the variables that set the flags it mentions, because the user did not type
// those. A variable may have been meant for another command: clients and nodes have flags with the same
// names, and a variable overrides a node's config file.
func nameVariables(cmd *cobra.Command, err error) error {
	text := err.Error()
	s := settings.Of(cmd)
	client := &cobra.Command{}
	connect.AddFlags(client)
	var names []string
	ofClients := false
	for _, flag := range flagInText.FindAllString(text, -1) {
		name, set := strings.CutPrefix(s.Source(strings.TrimPrefix(flag, "--")), "$")
		if set && !strings.Contains(text, "$"+name) && !slices.Contains(names, "$"+name) {
			names = append(names, "$"+name)
			ofClients = ofClients || client.Flags().Lookup(strings.TrimPrefix(flag, "--")) != nil
		}
	}
	if names == nil {
		return err
	}
	from := strings.Join(names, ", ")
	if cmd.Flags().Lookup(settings.ConfigFlag) == nil {
		return fmt.Errorf("%w\nfrom the environment: %s", err, from)
	}
	advice := ""
	if ofClients {
		advice = "; unset variables that are meant for clients"
	}
	return fmt.Errorf("%w\nfrom the environment, which overrides a config file: %s%s", err, from, advice)
}
