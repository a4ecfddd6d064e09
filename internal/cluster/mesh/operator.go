package mesh

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net"
)

// DialFunc opens a TCP connection, and resolves the name in the address each time.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Call connects to a listening node without joining its mesh, and returns the key that the node has
// proved. The caller judges that key, and closes the connection. With the key of Config.Operator, the
// connection goes to Config.ServeOperator.
//
// Call blocks for at most 20 s. Its error says why in words, such as "nothing listens at its address".
func Call(
	ctx context.Context, dial DialFunc, key ed25519.PrivateKey, address string,
) (net.Conn, ed25519.PublicKey, error) {
	cert, err := certificate(key)
	if err != nil {
		return nil, nil, err
	}

	conn, err := dialTLS(ctx, dial, address, tlsConfig(cert, address, func(ed25519.PublicKey) bool { return true }))
	if err != nil {
		return nil, nil, explainDialError(err)
	}
	return conn, keyOf(conn.ConnectionState()), nil
}

// ErrRefused means that a node answers, but does not know the caller's key.
var ErrRefused = errors.New("it does not accept this key")

func explainDialError(err error) error {
	if isRemoteRefusal(err) {
		return ErrRefused
	}
	return errors.New(describeDialError(err))
}

// TryKey returns nil if a listening peer proves its key and accepts this one. It is otherwise like Call.
func TryKey(ctx context.Context, dial DialFunc, key ed25519.PrivateKey, to Peer) error {
	conn, proved, err := Call(ctx, dial, key, to.Address)
	if err != nil {
		return err
	}
	defer conn.Close()

	if !proved.Equal(to.Key) && !proved.Equal(to.Next) {
		return explainDialError(errKey)
	}
	return nil
}

func (m *Mesh) serveOperator(conn net.Conn) {
	defer conn.Close()
	m.cfg.ServeOperator(conn)
}

func (m *Mesh) isOperator(key ed25519.PublicKey) bool {
	return m.cfg.ServeOperator != nil && key.Equal(m.cfg.Operator)
}
