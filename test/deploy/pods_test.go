//go:build deploy && linux

package deploy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Labels                       map[string]string
	}
	Spec struct {
		NodeName, Subdomain           string
		TerminationGracePeriodSeconds int
		SecurityContext               struct{ RunAsUser, FSGroup int }
		Containers                    [1]container
		Volumes                       []volume
	}
}

type container struct {
	Image   string
	Command []string
	Env     []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe *probe
	Lifecycle                                   struct {
		PreStop struct{ Exec struct{ Command []string } }
	}
}

type probe struct {
	HTTPGet struct{ Scheme, Port, Path string }
}

type volume struct {
	Name      string
	ConfigMap *struct{ Name string }
	Secret    *struct {
		SecretName string
		Items      []struct{ Key, Path string }
	}
	PersistentVolumeClaim *struct{ ClaimName string }
}

func (c container) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

// podRunner runs the scheduled pods of a namespace as Podman containers, and reports their readiness. It covers what
// the chart needs of a kubelet, the cluster DNS and node ports.
type podRunner struct {
	t         *testing.T
	namespace string
	kubectl   command
	addresses map[string]string // of the started pods, by UID
	ready     map[string]bool   // by UID
	stopped   func(pod string)  // called between the exit of a pod and the start of its successor
}

func newPodRunner(t *testing.T, namespace string) *podRunner {
	t.Helper()
	useContainers(t)
	podman.run(t, "network", "create", namespace)
	kubectl.run(t, "create", "namespace", namespace)
	kubectl.run(t, "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
	return &podRunner{t, namespace, kubectl.with("-n", namespace), map[string]string{}, map[string]bool{}, func(string) {}}
}

// sync starts, probes and stops pods. It returns why any of them is not ready.
func (r *podRunner) sync() (pods int, err error) {
	var list struct{ Items []pod }
	r.kubectl.decode(r.t, &list, "get", "pods", "-o=json")
	for _, p := range list.Items {
		state := fmt.Errorf("%s is not running", p.Metadata.Name)
		switch {
		case p.Spec.NodeName == "":
		case p.Metadata.DeletionTimestamp != "":
			r.stop(p)
		case r.addresses[p.Metadata.UID] == "":
			r.start(p)
		default:
			state = r.probe(p)
			r.report(p, state == nil)
		}
		err = errors.Join(err, state)
	}
	return len(list.Items), err
}

func (r *podRunner) start(p pod) {
	c, name, owner := p.Spec.Containers[0], p.Metadata.Name, p.Spec.SecurityContext
	run := podman.with("run", "--detach", "--name="+name, "--hostname="+name, "--network="+r.namespace, "--entrypoint=", "--no-healthcheck",
		fmt.Sprintf("--user=%d:%d", owner.RunAsUser, owner.FSGroup), "--read-only", "--read-only-tmpfs=false", "--cap-drop=all")

	fields := map[string]string{"status.hostIP": "127.0.0.1"}
	for label, value := range p.Metadata.Labels {
		fields["metadata.labels['"+label+"']"] = value
	}
	var references []string
	for _, e := range c.Env {
		value := strings.NewReplacer(references...).Replace(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		references = append(references, "$("+e.Name+")", value)
		run = run.with("--env", e.Name+"="+value)
	}

	dirs := map[string]string{}
	for _, v := range p.Spec.Volumes {
		dirs[v.Name] = r.volume(v)
	}
	for _, m := range c.VolumeMounts {
		run = run.with("--volume", dirs[m.Name]+":"+m.MountPath)
	}
	run.with(r.serviceFlags(p)...).with(c.Image).run(r.t, c.Command...)
	r.addresses[p.Metadata.UID] = podman.run(r.t, "inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name)
}

// volume returns the directory or Podman volume for a volume of a pod.
func (r *podRunner) volume(v volume) string {
	files := map[string][]byte{}
	switch {
	case v.ConfigMap != nil:
		var object struct{ Data map[string]string }
		r.kubectl.decode(r.t, &object, "get", "configmap", v.ConfigMap.Name, "-o=json")
		for name, text := range object.Data {
			files[name] = []byte(text)
		}
	case v.Secret != nil:
		var object struct{ Data map[string][]byte }
		r.kubectl.decode(r.t, &object, "get", "secret", v.Secret.SecretName, "-o=json")
		if len(v.Secret.Items) == 0 {
			files = object.Data
		}
		for _, item := range v.Secret.Items {
			files[item.Path] = object.Data[item.Key]
		}
	default:
		return r.kubectl.run(r.t, "get", "pvc", v.PersistentVolumeClaim.ClaimName, "-o=jsonpath={.spec.volumeName}")
	}
	dir := writeFiles(r.t, files)
	must(r.t, os.Chmod(dir, 0o755))
	return dir
}

// serviceFlags returns the DNS names and node ports of the Services that select a pod.
func (r *podRunner) serviceFlags(p pod) (flags []string) {
	var list struct {
		Items []struct {
			Metadata struct{ Name string }
			Spec     struct {
				Selector                 map[string]string
				PublishNotReadyAddresses bool
				Ports                    []struct {
					NodePort   int
					TargetPort string
				}
			}
		}
	}
	r.kubectl.decode(r.t, &list, "get", "services", "-o=json")
services:
	for _, s := range list.Items {
		for label, value := range s.Spec.Selector {
			if p.Metadata.Labels[label] != value {
				continue services
			}
		}
		domain := s.Metadata.Name + "." + r.namespace + ".svc.cluster.local"
		flags = append(flags, "--network-alias="+domain)
		if s.Metadata.Name == p.Spec.Subdomain && s.Spec.PublishNotReadyAddresses {
			flags = append(flags, "--network-alias="+p.Metadata.Name+"."+domain)
		}
		for _, port := range s.Spec.Ports {
			if port.NodePort != 0 {
				flags = append(flags, fmt.Sprintf("--publish=%d:%d", port.NodePort, p.Spec.Containers[0].port(port.TargetPort)))
			}
		}
	}
	return flags
}

// prober verifies no certificates, like a kubelet.
var prober = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

func (r *podRunner) probe(p pod) error {
	c := p.Spec.Containers[0]
	for _, probe := range []*probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if probe == nil {
			continue
		}
		h := probe.HTTPGet
		if _, err := get(prober, fmt.Sprintf("%s://%s:%d%s", h.Scheme, r.addresses[p.Metadata.UID], c.port(h.Port), h.Path)); err != nil {
			return fmt.Errorf("%s: %w", p.Metadata.Name, err)
		}
	}
	return nil
}

func (r *podRunner) report(p pod, ready bool) {
	if r.ready[p.Metadata.UID] == ready {
		return
	}
	r.ready[p.Metadata.UID] = ready
	status := fmt.Sprintf(`{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		map[bool]string{true: "True", false: "False"}[ready], time.Now().Format(time.RFC3339))
	r.kubectl.run(r.t, "patch", "pod", p.Metadata.Name, "--subresource=status", "--patch", status)
}

func (r *podRunner) stop(p pod) {
	name, hook := p.Metadata.Name, p.Spec.Containers[0].Lifecycle.PreStop.Exec.Command
	if hook != nil && podman.run(r.t, "inspect", "--format={{.State.Running}}", name) == "true" {
		podman.with("exec", name).run(r.t, hook...)
	}
	podman.run(r.t, "rm", "--force", fmt.Sprint("--time=", p.Spec.TerminationGracePeriodSeconds), name)
	r.stopped(name)
	r.kubectl.run(r.t, "delete", "pod", name, "--force", "--grace-period=0", "--wait=false")
}
