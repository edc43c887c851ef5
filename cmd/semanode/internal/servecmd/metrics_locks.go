package servecmd

import (
	"strconv"
	"strings"

	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// parseMetricsLocks parses the value of --metrics-locks. A name may contain an equals sign.
func parseMetricsLocks(list string) (map[string]int, error) {
	locks := map[string]int{}
	for _, item := range splitList(list) {
		i := strings.LastIndexByte(item, '=')
		holders, err := strconv.Atoi(strings.TrimSpace(item[i+1:]))
		if i < 0 || err != nil {
			return nil, settings.Invalid("metrics-locks", item, "NAME=N, where N is the expected number of holders")
		}
		name := strings.TrimSpace(item[:i])
		if _, repeated := locks[name]; repeated {
			return nil, settings.Invalid("metrics-locks", item, "each name only once")
		}
		locks[name] = holders
	}
	return locks, nil
}
