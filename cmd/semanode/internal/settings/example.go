package settings

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

const exampleHead = `# Config file for "semanode serve --config FILE". Each key is a flag of serve.
# Flags and environment variables (SEMANODE_DATA_DIR for data-dir) override this
# file. Validate it with "semanode config check FILE".
`

// WriteExample writes a config file that has every key, commented out.
func WriteExample(w io.Writer, flags *pflag.FlagSet) error {
	var text strings.Builder
	text.WriteString(exampleHead)
	var errs []error
	for _, key := range FileKeys(flags) {
		f := flags.Lookup(key)
		_, usage := pflag.UnquoteUsage(f)
		fmt.Fprintf(&text, "\n# %s\n", strings.ReplaceAll(usage, "\n", "\n# "))
		setting, err := yaml.Marshal(map[string]any{key: exampleValue(f)})
		errs = append(errs, err)
		for line := range strings.Lines(string(setting)) {
			text.WriteString("#" + line)
		}
	}
	_, err := io.WriteString(w, text.String())
	return errors.Join(errors.Join(errs...), err)
}

// exampleValue returns a flag's default, or its placeholder if there is none.
func exampleValue(f *pflag.Flag) any {
	placeholder, _ := pflag.UnquoteUsage(f)
	list, pairs := shape(f)
	switch item := strings.TrimSuffix(placeholder, ",..."); {
	case pairs:
		key, value, _ := strings.Cut(item, "=")
		return map[string]string{key: value}
	case list:
		return []string{item}
	case f.DefValue != "" && f.Value.Type() != "string":
		var value any // as YAML writes it: 0, not "0"
		if yaml.Unmarshal([]byte(f.DefValue), &value) == nil {
			return value
		}
	case f.DefValue == "":
		return item
	}
	return f.DefValue
}
