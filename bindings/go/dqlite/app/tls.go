package app

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
)

// SimpleTLSConfig returns the two configurations for WithTLS, for listening and for dialing. The nodes and clients of
// the cluster need certificates that pool trusts:
//
//	cert, err := tls.LoadX509KeyPair("cluster.crt", "cluster.key")
//	pem, err := os.ReadFile("cluster.crt")
//	pool := x509.NewCertPool()
//	pool.AppendCertsFromPEM(pem)
//	node, err := app.New(dir, app.WithTLS(app.SimpleTLSConfig(cert, pool)))
//
// See SimpleDialTLSConfig for the names in the certificate.
func SimpleTLSConfig(cert tls.Certificate, pool *x509.CertPool) (*tls.Config, *tls.Config) {
	return SimpleListenTLSConfig(cert, pool), SimpleDialTLSConfig(cert, pool)
}

// SimpleListenTLSConfig returns a server configuration that requires client certificates signed by a CA in pool.
func SimpleListenTLSConfig(cert tls.Certificate, pool *x509.CertPool) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{cert},
		RootCAs:      pool,
		ClientCAs:    pool,
		ClientAuth:   tls.RequireAndVerifyClientCert,
	}
}

// SimpleDialTLSConfig returns a configuration for a client. Servers must have a certificate that pool trusts, with
// the first DNS name in cert, so that all nodes may share one certificate. SimpleDialTLSConfig panics if cert has no
// DNS name.
func SimpleDialTLSConfig(cert tls.Certificate, pool *x509.CertPool) *tls.Config {
	if len(cert.Certificate) == 0 {
		panic("quorate: the certificate is empty: load it with tls.LoadX509KeyPair")
	}
	leaf, err := x509.ParseCertificate(cert.Certificate[0])
	if err != nil {
		panic(fmt.Sprintf("quorate: the certificate cannot be read: %v", err))
	}
	if len(leaf.DNSNames) == 0 {
		panic("quorate: the certificate has no DNS name: make one with a subjectAltName")
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		Certificates:       []tls.Certificate{cert},
		RootCAs:            pool,
		ServerName:         leaf.DNSNames[0],
		ClientSessionCache: tls.NewLRUClientSessionCache(0),
	}
}
