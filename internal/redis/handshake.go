package redis

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"

	"github.com/semanode/sema/internal/redis/keyspace"
	"github.com/semanode/sema/internal/redis/resp"
)

// redisVersion is the version that the gateway reports. Libraries select commands by it: from 8.4, some use
// SET IFEQ and DELEX instead of WATCH and MULTI, which take more round trips.
const redisVersion = "8.4.0"

const maxClientNameBytes = 1024

var (
	errSyntax     = resp.Error("ERR syntax error")
	errNotInteger = resp.Error("ERR value is not an integer or out of range")
)

func (c *conn) auth(args [][]byte) resp.Value {
	switch {
	case len(args) > 3:
		return errSyntax
	case len(args) == 3:
		return c.logIn(args[1], args[2])
	case c.server.config.Password == "":
		return resp.Error("ERR AUTH <password> called without any password configured for the default user. " +
			"Are you sure your configuration is correct?")
	}
	return c.logIn([]byte("default"), args[1])
}

// logIn authenticates the connection. It compares hashes, so that its timing does not reveal the password's length.
func (c *conn) logIn(user, password []byte) resp.Value {
	hash := sha256.Sum256(password)
	correct := subtle.ConstantTimeCompare(hash[:], c.server.passwordHash.Load()[:]) == 1 || c.server.config.Password == ""
	if !correct || string(user) != "default" {
		c.server.metrics.authFailures.Inc()
		return resp.Error("WRONGPASS invalid username-password pair or user is disabled.")
	}
	if !c.authenticated {
		c.authenticated = true
		c.server.endAuthentication(c)
	}
	return resp.OK()
}

func (c *conn) hello(args [][]byte) resp.Value {
	protocol := c.protocol
	if len(args) > 1 {
		version, ok := keyspace.ParseInt(args[1])
		if !ok {
			return resp.Error("ERR Protocol version is not an integer or out of range")
		}
		if version != 2 && version != 3 {
			return resp.Error("NOPROTO unsupported protocol version")
		}
		protocol = resp.Protocol(version)
	}
	var credentials, name [][]byte
	for options := args[min(2, len(args)):]; len(options) > 0; {
		switch {
		case keyspace.Is(options[0], "auth") && len(options) >= 3:
			credentials = options[1:3]
			options = options[3:]
		case keyspace.Is(options[0], "setname") && len(options) >= 2:
			name = options[1:2]
			options = options[2:]
		default:
			return resp.Errorf("ERR Syntax error in HELLO option '%.64s'", options[0])
		}
	}
	if credentials != nil {
		if reply := c.logIn(credentials[0], credentials[1]); reply.IsError() {
			return reply
		}
	}
	if !c.authenticated {
		return resp.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the " +
			"HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and " +
			"select the RESP protocol version at the same time")
	}
	if name != nil {
		if reply := c.setName(name[0]); reply.IsError() {
			return reply
		}
	}
	c.protocol = protocol
	return resp.Map(
		resp.Bulk("server"), resp.Bulk("redis"),
		resp.Bulk("version"), resp.Bulk(redisVersion),
		resp.Bulk("proto"), resp.Int(int64(protocol)),
		resp.Bulk("id"), resp.Int(c.id),
		resp.Bulk("mode"), resp.Bulk("standalone"),
		resp.Bulk("role"), resp.Bulk("master"),
		resp.Bulk("modules"), resp.Array(),
	)
}

func (c *conn) quit([][]byte) resp.Value {
	c.closing = true
	return resp.OK()
}

func (c *conn) ping(args [][]byte) resp.Value {
	switch len(args) {
	case 1:
		return resp.Simple("PONG")
	case 2:
		return c.echo(args)
	}
	return arityError("ping")
}

func (c *conn) echo(args [][]byte) resp.Value { return resp.Bulk(string(args[1])) }

func (c *conn) selectDB(args [][]byte) resp.Value {
	db, ok := keyspace.ParseInt(args[1])
	if !ok {
		return errNotInteger
	}
	if db < 0 || db >= keyspace.Databases {
		return resp.Error("ERR DB index is out of range")
	}
	c.db = int(db)
	return resp.OK()
}

func (c *conn) cluster([][]byte) resp.Value {
	return resp.Error("ERR This instance has cluster support disabled")
}

var clientCommands = map[string]command{
	"id":      {name: "client|id", arity: 2, run: func(c *conn, _ [][]byte) resp.Value { return resp.Int(c.id) }},
	"setname": {name: "client|setname", arity: 3, run: func(c *conn, args [][]byte) resp.Value { return c.setName(args[2]) }},
	"getname": {name: "client|getname", arity: 2, run: (*conn).getName},
	"setinfo": {name: "client|setinfo", arity: 4, run: (*conn).setInfo},
}

func (c *conn) client(args [][]byte) resp.Value {
	return c.subcommand(clientCommands, args, "CLIENT ID, GETNAME, SETNAME and SETINFO")
}

func (c *conn) subcommand(table map[string]command, args [][]byte, supported string) resp.Value {
	command, ok := keyspace.Lookup(table, args[1])
	switch {
	case !ok:
		return resp.Errorf("ERR unknown subcommand '%.64s'. This gateway to Sema supports only %s.", args[1], supported)
	case !keyspace.MatchesArity(command.arity, args):
		return arityError(command.name)
	}
	return command.run(c, args)
}

func (c *conn) setName(name []byte) resp.Value {
	if slices.ContainsFunc(name, func(b byte) bool { return b < '!' || b > '~' }) {
		return resp.Error("ERR Client names cannot contain spaces, newlines or special characters.")
	}
	if len(name) > maxClientNameBytes {
		return resp.Errorf("ERR Client names cannot be longer than %d bytes.", maxClientNameBytes)
	}
	c.name = string(name)
	return resp.OK()
}

func (c *conn) getName([][]byte) resp.Value {
	if c.name == "" {
		return resp.Null()
	}
	return resp.Bulk(c.name)
}

// setInfo accepts and ignores the library's name and version.
func (c *conn) setInfo(args [][]byte) resp.Value {
	if !keyspace.Is(args[2], "lib-name") && !keyspace.Is(args[2], "lib-ver") {
		return resp.Errorf("ERR Unrecognized option '%.64s'", args[2])
	}
	return resp.OK()
}

// info returns the fields that libraries read to learn that a server is a standalone primary that is ready.
func (c *conn) info(args [][]byte) resp.Value {
	requested := func(name string) bool {
		return slices.ContainsFunc(args[1:], func(arg []byte) bool { return keyspace.Is(arg, name) })
	}
	all := len(args) == 1 || requested("default") || requested("all") || requested("everything")
	var sections []string
	for _, section := range [][2]string{
		{"Server", "redis_version:" + redisVersion + "\r\nredis_mode:standalone\r\nsema_version:" + c.server.config.Version},
		{"Persistence", "loading:0"},
		{"Replication", "role:master\r\nconnected_slaves:0"},
		{"Cluster", "cluster_enabled:0"},
	} {
		if all || requested(section[0]) {
			sections = append(sections, fmt.Sprintf("# %s\r\n%s\r\n", section[0], section[1]))
		}
	}
	return resp.Verbatim(strings.Join(sections, "\r\n"))
}
