package daemon

import "testing"

func TestSizeParsesAndFormatsUnits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text  string
		bytes uint64 // 0 if the value is invalid
		shown string
	}{
		{"400MB", 400e6, "400MB"}, {"2GiB", 2 << 30, "2GiB"}, {"2 GB", 2e9, "2GB"}, {"1000", 1000, "1kB"}, {"1048577", 1048577, "1048577B"},
		{"1.5GiB", 3 << 29, "1536MiB"}, {"400M", 400e6, "400MB"}, {"512Mi", 512 << 20, "512MiB"}, {"1KB", 1000, "1kB"},
		{"-1", 0, ""}, {"", 0, ""}, {"1,5GiB", 0, ""}, {"0.5", 0, ""}, {"2 pages", 0, ""}, {"99999999999TB", 0, ""},
	} {
		var s Size
		err := s.Set(c.text)
		wrongText := err == nil && s.String() != c.shown
		if (err == nil) != (c.bytes > 0) || uint64(s) != c.bytes || wrongText {
			t.Errorf("%q: %d, %q, %v", c.text, s, s.String(), err)
		}
	}
}
