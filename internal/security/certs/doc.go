// Package certs builds TLS configurations from Kafka's ssl.* properties, and reloads them when their files change.
//
// Key stores and trust stores are PEM, PKCS12 or JKS, as openssl and keytool write them. The format is detected from
// the content and ssl.keystore.type is ignored, because Java also reads PKCS12 files that are declared as JKS.
//
// A Keeper holds the configuration of one listener. It rereads the files every ten seconds and compares their content,
// because Kubernetes swaps symbolic links without notice. If the new files are unusable, the previous configuration
// stays in effect. A reload applies to new connections. Earlier sessions cannot be resumed, so removing a CA from the
// trust store takes effect for every new connection.
//
// Client and ForHost configure outgoing connections, which verify host names as Java does. Subject and Rules map a
// client certificate to a user name, as Kafka does.
package certs
