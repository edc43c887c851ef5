package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/lib/text/textfile"
)

// ConfigFlag is the name of the flag that selects a config file.
const ConfigFlag = "config"

// maxValueBytes limits the value of one setting in a config file, because later errors repeat paths and addresses.
const maxValueBytes = 8 << 10

type entry struct {
	key, value string
	line       int
}

// notInFile lists the flags that are not settings of a node, and so cannot be keys.
var notInFile = []string{ConfigFlag, "help", "output"}

// FileKeys returns the keys that a config file may have, which are the names of the flags.
func FileKeys(flags *pflag.FlagSet) (keys []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if !slices.Contains(notInFile, f.Name) {
			keys = append(keys, f.Name)
		}
	})
	return keys
}

// parseConfig parses a config file, which is YAML with one mapping. Its keys are flag names, and its
// values are what the flags accept. A list flag also accepts a sequence, and a flag for pairs a
// mapping. Aliases, tags and further documents are not needed and are rejected. It returns the valid
// entries and the errors, joined, each with its path and line. It stops after [maxErrors].
func parseConfig(path string, data []byte, flags *pflag.FlagSet) ([]entry, error) {
	root, err := parseYAML(path, data)
	if root == nil {
		return nil, err
	}
	keys := FileKeys(flags)
	seen := map[string]int{}
	var entries []entry
	var errs []error
	addError := func(line int, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s:%d: %w", path, line, fmt.Errorf(format, args...)))
	}
	for i := 0; i+1 < len(root.Content) && len(errs) <= maxErrors; i += 2 {
		key, value := root.Content[i], root.Content[i+1]
		name := key.Value
		switch {
		case key.Kind != yaml.ScalarNode:
			addError(key.Line, "invalid key: want the name of a setting")
		case !slices.Contains(keys, name):
			addError(key.Line, "unknown key %q%s", secret.Suspect(output.Clip(name)), didYouMean(name, keys))
		case seen[name] != 0:
			addError(key.Line, "duplicate key %q, first set on line %d", name, seen[name])
		default:
			seen[name] = key.Line
			text, err := flagText(value, flags.Lookup(name))
			if len(text) > maxValueBytes {
				err = fmt.Errorf("the value has %d bytes: the limit is %d", len(text), maxValueBytes)
			}
			if err != nil {
				addError(value.Line, "invalid %s: %w", name, err)
				continue
			}
			entries = append(entries, entry{name, text, key.Line})
		}
	}
	return entries, errors.Join(firstErrors(errs)...)
}

// parseYAML returns the top-level mapping, or nil if the file is empty.
func parseYAML(path string, data []byte) (*yaml.Node, error) {
	data, err := textfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if problem, ok := errors.AsType[*textfile.Fault](textfile.Check(data)); ok {
		return nil, fmt.Errorf("%s:%d: %s", path, problem.Line, problem.Why)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	var doc, more yaml.Node
	if err := decoder.Decode(&doc); err == io.EOF {
		return nil, nil
	} else if err != nil {
		return nil, syntaxError(path, data, err)
	}
	if err := decoder.Decode(&more); err == nil {
		return nil, fmt.Errorf("%s:%d: unexpected second YAML document: remove it", path, more.Line)
	} else if err != io.EOF {
		return nil, syntaxError(path, data, err)
	}
	root := doc.Content[0]
	if root.Kind == yaml.ScalarNode && root.ShortTag() == "!!null" {
		return nil, nil
	}
	if root.Kind != yaml.MappingNode {
		return nil, fmt.Errorf("%s:%d: want one setting per line, such as \"id: n1\"", path, root.Line)
	}
	return root, nil
}

// syntaxError adds the path and line to an error from the YAML library.
func syntaxError(path string, data []byte, err error) error {
	problem := textfile.Explain(data, err)
	return fmt.Errorf("%s:%d: %s", path, problem.Line, problem.Why)
}

// flagText converts a YAML value to the text that its flag accepts.
func flagText(value *yaml.Node, f *pflag.Flag) (string, error) {
	list, pairs := shape(f)
	switch {
	case value.Kind == yaml.SequenceNode && list:
		return joinItems(value.Content, func(items []*yaml.Node) (string, error) { return scalarText(items[0]) }, 1)
	case value.Kind == yaml.MappingNode && pairs:
		return joinItems(value.Content, pairText, 2)
	}
	return scalarText(value)
}

// shape reports whether a flag accepts a list, and whether the items are pairs. It uses the placeholder
// in the flag's usage: "HOST:PORT,..." or "ID=HOST:PORT,...".
func shape(f *pflag.Flag) (list, pairs bool) {
	placeholder, _ := pflag.UnquoteUsage(f)
	list = strings.HasSuffix(placeholder, ",...") || f.Value.Type() == "stringSlice"
	return list, list && strings.Contains(placeholder, "=")
}

// joinItems joins list items with commas. Each item consists of nodesPerItem nodes.
func joinItems(nodes []*yaml.Node, text func([]*yaml.Node) (string, error), nodesPerItem int) (string, error) {
	var items []string
	for item := range slices.Chunk(nodes, nodesPerItem) {
		text, err := text(item)
		if err == nil && strings.Contains(text, ",") {
			err = errors.New("a list item must not contain a comma")
		}
		if err != nil {
			return "", fmt.Errorf("line %d: %w", item[0].Line, err)
		}
		items = append(items, text)
	}
	return strings.Join(items, ","), nil
}

func pairText(pair []*yaml.Node) (string, error) {
	key, keyErr := scalarText(pair[0])
	value, err := scalarText(pair[1])
	if err := errors.Join(keyErr, err); err != nil {
		return "", err
	}
	if strings.Contains(key, "=") {
		return "", errors.New("a key must not contain =")
	}
	return key + "=" + value, nil
}

// scalarText returns the text of a plain scalar, and rejects any other node.
func scalarText(value *yaml.Node) (string, error) {
	switch {
	case value.Kind == yaml.AliasNode:
		return "", errors.New("YAML aliases are not supported: write the value, and quote it if it starts with *")
	case value.Kind != yaml.ScalarNode:
		return "", errors.New("want a single value")
	case value.Style&yaml.TaggedStyle != 0:
		return "", errors.New("YAML tags are not supported: remove the tag, or quote the value")
	case value.ShortTag() == "!!null":
		return "", errors.New("missing value: omit the key to use the default")
	}
	return value.Value, nil
}

// didYouMean returns a suggestion to append to a message about an unknown word, or "".
func didYouMean(word string, names []string) string {
	if near := output.NearestName(word, names); near != "" {
		return fmt.Sprintf(": did you mean %q?", near)
	}
	return ""
}
