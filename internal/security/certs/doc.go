// Package certs makes TLS configurations of Kafka's properties ssl.*, and keeps them up to date while files change.
//
// Key stores and trust stores are PEM, PKCS12 or JKS, as openssl and keytool write them. The format is recognized by the content, whatever
// ssl.keystore.type says: Java reads PKCS12 under the name JKS too.
//
// A Keeper has the configuration of one listener. It reads the files again every ten seconds and compares the content, because Kubernetes
// swaps a link without notice. What does not fit leaves the configuration before in force. New connections get the new one; the sessions of
// the one before cannot be resumed, so a certificate authority that was removed lets nobody in.
//
// Subject and Rules make the name of a user of a client's certificate, as Java and Kafka do.
package certs
