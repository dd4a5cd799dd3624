package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// InitialUser is a user that a cluster is founded with.
type InitialUser struct {
	Mechanism      string // SCRAM-SHA-256 or SCRAM-SHA-512
	Name           string
	Password       string // "" if there is a salted one
	Salt           []byte // nil: one is drawn
	SaltedPassword []byte
	Iterations     int32
}

// ParseInitialUsers reads users as kafka-storage takes them by --add-scram, one after the other:
//
//	SCRAM-SHA-256=[name=admin,password=secret,iterations=8192]
//
// A value in quotation marks may have commas. Errors name no value, because values are secrets.
func ParseInitialUsers(text string) (users []InitialUser, err error) {
	for text = strings.Trim(text, " \t\r\n,;"); text != ""; text = strings.Trim(text, " \t\r\n,;") {
		mechanism, rest, ok := strings.Cut(text, "=[")
		if !ok || !slices.Contains(scramMechanisms, mechanism) {
			return nil, fmt.Errorf("user %d does not start with SCRAM-SHA-256=[ or SCRAM-SHA-512=[", len(users)+1)
		}
		fields, rest, err := userFields(rest)
		if err == nil {
			var u InitialUser
			if u, err = newInitialUser(mechanism, fields); err == nil {
				users, text = append(users, u), rest
				continue
			}
		}
		return nil, fmt.Errorf("user %d: %w", len(users)+1, err)
	}
	return users, nil
}

// userFields reads name=value,... up to the closing bracket, and returns what follows that.
func userFields(text string) (fields map[string]string, rest string, err error) {
	fields = map[string]string{}
	for {
		name, after, ok := strings.Cut(text, "=")
		if !ok || strings.ContainsAny(name, ",]") {
			return nil, "", errors.New("expected name=value fields, separated by commas and followed by ]")
		}
		value, end := "", 0
		if strings.HasPrefix(after, `"`) && strings.Contains(after[1:], `"`) {
			value, after, _ = strings.Cut(after[1:], `"`)
		} else if end = strings.IndexAny(after, ",]"); end >= 0 {
			value, after = after[:end], after[end:]
		}
		if _, twice := fields[name]; twice || after == "" || after[0] != ',' && after[0] != ']' {
			return nil, "", errors.New("a field is repeated, or the closing ] is missing")
		}
		fields[strings.TrimSpace(name)] = value
		if after[0] == ']' {
			return fields, after[1:], nil
		}
		text = after[1:]
	}
}

func newInitialUser(mechanism string, fields map[string]string) (u InitialUser, err error) {
	u = InitialUser{Mechanism: mechanism, Name: fields["name"], Password: fields["password"], Iterations: 4096}
	for name, value := range fields {
		switch name {
		case "name", "password":
		case "salt":
			u.Salt, err = base64.StdEncoding.DecodeString(value)
		case "saltedpassword":
			u.SaltedPassword, err = base64.StdEncoding.DecodeString(value)
		case "iterations":
			var n int
			n, err = strconv.Atoi(value)
			if u.Iterations = int32(n); err == nil && (n < 4096 || n > 16384) {
				return u, errors.New("iterations must be between 4096 and 16384")
			}
		default:
			return u, errors.New("unknown field; use name, password, iterations, salt and saltedpassword")
		}
		if err != nil {
			return u, fmt.Errorf("invalid value for %s", name)
		}
	}
	switch {
	case u.Name == "":
		return u, errors.New("the name is missing")
	case (u.Password == "") == (u.SaltedPassword == nil):
		return u, errors.New("exactly one of password and saltedpassword is required")
	case u.SaltedPassword != nil && len(u.Salt) == 0:
		return u, errors.New("saltedpassword requires salt")
	}
	return u, nil
}

func checkInitialUsers(text string) error {
	_, err := ParseInitialUsers(text)
	return err
}
