package hangup

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

func TestCloseIsDetectedBehindUnreadData(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	near, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	if err := far.SetReadDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(near, "hello"); err != nil {
		t.Fatal(err)
	}
	if Detect(far) {
		t.Error("an open connection counts as closed")
	}
	near.Close()
	if !Await(far) || !Detect(far) {
		t.Error("the close was not detected")
	}
	if data, err := io.ReadAll(far); string(data) != "hello" || err != nil {
		t.Errorf("read %q, %v, want all data", data, err)
	}
}
