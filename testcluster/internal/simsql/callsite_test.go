package simsql

import (
	"runtime"
	"testing"
)

func TestDependenciesAreRecognizedInEveryBuildMode(t *testing.T) {
	const library, own = "gorm.io/gorm.(*DB).Begin", "example.com/shop.deposit"
	for file, function := range map[string]string{
		"/go/pkg/mod/gorm.io/gorm@v1.31.2/api.go": library,
		"gorm.io/gorm@v1.31.2/api.go":             library,
		"/src/shop/vendor/gorm.io/gorm/api.go":    library,
		"/src/shop/deposit.go":                    own,
		"example.com/shop/deposit.go":             own,
		"/home/vendor/shop/deposit.go":            own,
	} {
		if got := isDependency(runtime.Frame{File: file, Function: function}); got != (function == library) {
			t.Errorf("isDependency(%s) = %v", file, got)
		}
	}
}
