package errno

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// equivalents lists the codes that Windows returns where Unix returns the key.
var equivalents = map[syscall.Errno][]syscall.Errno{
	// WSAEACCES means that the port is reserved. Hyper-V and WSL reserve ranges of ports at random.
	syscall.EADDRINUSE:   {windows.WSAEADDRINUSE, windows.WSAEACCES},
	syscall.EAGAIN:       {windows.ERROR_SHARING_VIOLATION, windows.ERROR_LOCK_VIOLATION},
	syscall.ECONNREFUSED: {windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED},
	syscall.ECONNRESET:   {windows.WSAECONNRESET, windows.ERROR_NETNAME_DELETED},
	syscall.EDQUOT:       {windows.ERROR_DISK_QUOTA_EXCEEDED},
	syscall.EHOSTUNREACH: {windows.WSAEHOSTUNREACH, windows.ERROR_HOST_UNREACHABLE},
	syscall.EMFILE:       {windows.ERROR_TOO_MANY_OPEN_FILES},
	syscall.ENETUNREACH:  {windows.WSAENETUNREACH, windows.ERROR_NETWORK_UNREACHABLE},
	syscall.ENOMEM:       {windows.ERROR_NOT_ENOUGH_MEMORY, windows.ERROR_OUTOFMEMORY},
	syscall.ENOSPC:       {windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL},
	syscall.EPIPE:        {windows.WSAECONNABORTED, windows.WSAESHUTDOWN, windows.ERROR_BROKEN_PIPE, windows.ERROR_NO_DATA},
	syscall.EROFS:        {windows.ERROR_WRITE_PROTECT},
	syscall.ETIMEDOUT:    {windows.WSAETIMEDOUT},
}
