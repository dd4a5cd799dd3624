//go:build deploy && linux

package deploy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

type pod struct {
	Metadata struct {
		Name, DeletionTimestamp string
		Labels                  map[string]string
	}
	Spec struct {
		NodeName, Subdomain, RestartPolicy string
		TerminationGracePeriodSeconds      int
		SecurityContext                    struct{ RunAsUser, FSGroup int }
		InitContainers                     []container
		Containers                         [1]container
		Volumes                            []volume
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

// environ returns the variables of a container, given the labels of its pod.
func (c container) environ(labels map[string]string) (environ []string) {
	fields := map[string]string{"status.hostIP": "127.0.0.1"}
	for label, value := range labels {
		fields["metadata.labels['"+label+"']"] = value
	}
	var references []string
	for _, e := range c.Env {
		value := strings.NewReplacer(references...).Replace(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		references = append(references, "$("+e.Name+")", value)
		environ = append(environ, e.Name+"="+value)
	}
	return environ
}

// podRunner runs the scheduled pods of a namespace as Podman containers, and reports their status. It covers what
// the chart needs of a kubelet, the cluster DNS and node ports. It does not restart a container that exits.
type podRunner struct {
	t          *testing.T
	namespace  string
	kubectl    command
	pods       map[string]*startedPod // by name
	configMaps map[string]string      // the directories of the mounted ones, by name
	stopped    func(pod string)       // called between the exit of a pod and the start of its successor
	jobOutput  string                 // of the last pod that ran to completion
}

// startedPod is the state of a pod. Its current container has the pod's name.
type startedPod struct {
	flags        []string          // for "podman run"
	volumes      map[string]string // by name
	initializing bool
	address      string
	status       string     // the last one reported
	deleted      time.Time  // when the termination began
	preStop      chan error // receives the result of the hook
}

func newPodRunner(t *testing.T, namespace string) *podRunner {
	t.Helper()
	useContainers(t)
	podman.run(t, "network", "create", namespace)
	kubectl.run(t, "create", "namespace", namespace)
	kubectl.run(t, "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
	return &podRunner{
		t: t, namespace: namespace, kubectl: kubectl.with("-n", namespace),
		pods: map[string]*startedPod{}, configMaps: map[string]string{}, stopped: func(string) {},
	}
}

// sync starts, probes and stops pods. It returns why any of them is not ready. Completed pods do not count.
func (r *podRunner) sync() (pods int, err error) {
	var list struct{ Items []pod }
	r.kubectl.decode(r.t, &list, "get", "pods", "-o=json", "--field-selector=status.phase!=Succeeded,status.phase!=Failed")
	for _, p := range list.Items {
		state := fmt.Errorf("%s is not running", p.Metadata.Name)
		switch s := r.pods[p.Metadata.Name]; {
		case p.Spec.NodeName == "":
		case p.Metadata.DeletionTimestamp != "":
			r.terminate(p, s)
		case p.Spec.RestartPolicy == "Never":
			r.complete(p)
		case s == nil:
			r.start(p)
		case s.initializing:
			r.finishInit(p, s)
		default:
			state = s.probe(p)
			r.report(p, s, "Running", state == nil)
		}
		err = errors.Join(err, state)
	}
	return len(list.Items), err
}

func (r *podRunner) prepare(p pod) *startedPod {
	name, owner := p.Metadata.Name, p.Spec.SecurityContext
	s := &startedPod{volumes: map[string]string{}}
	s.flags = append(r.serviceFlags(p), "--replace", "--name="+name, "--hostname="+name, "--network="+r.namespace, "--entrypoint=", "--no-healthcheck",
		fmt.Sprintf("--user=%d:%d", owner.RunAsUser, owner.FSGroup), "--read-only", "--read-only-tmpfs=false", "--cap-drop=all")
	for _, v := range p.Spec.Volumes {
		s.volumes[v.Name] = r.volume(v)
	}
	return s
}

// command returns the command line that runs a container of the pod.
func (s *startedPod) command(p pod, c container, mode string) command {
	run := podman.with("run", mode).with(s.flags...)
	for _, variable := range c.environ(p.Metadata.Labels) {
		run = run.with("--env", variable)
	}
	for _, m := range c.VolumeMounts {
		run = run.with("--volume", s.volumes[m.Name]+":"+m.MountPath)
	}
	return run.with(c.Image).with(c.Command...)
}

// complete runs the pod of a Job to its end.
func (r *podRunner) complete(p pod) {
	s, phase := r.prepare(p), "Succeeded"
	run := s.command(p, p.Spec.Containers[0], "--rm")
	out, err := exec.Command(run[0], run[1:]...).CombinedOutput()
	if err != nil {
		phase = "Failed"
	}
	r.jobOutput = string(out)
	r.report(p, s, phase, false)
}

func (r *podRunner) start(p pod) {
	s := r.prepare(p)
	r.pods[p.Metadata.Name] = s
	if s.initializing = len(p.Spec.InitContainers) > 0; s.initializing {
		s.command(p, p.Spec.InitContainers[0], "--detach").run(r.t)
	}
	r.finishInit(p, s)
}

// finishInit starts the main container if the init container has succeeded.
func (r *podRunner) finishInit(p pod, s *startedPod) {
	inspect := podman.with("inspect", p.Metadata.Name, "--format")
	if s.initializing && inspect.run(r.t, "{{.State.Running}} {{.State.ExitCode}}") != "false 0" {
		return
	}
	s.command(p, p.Spec.Containers[0], "--detach").run(r.t)
	s.initializing, s.address = false, inspect.run(r.t, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}")
}

// volume returns the directory or Podman volume for a volume of a pod.
func (r *podRunner) volume(v volume) string {
	var dir string
	switch {
	case v.ConfigMap != nil:
		if r.configMaps[v.ConfigMap.Name] == "" {
			r.configMaps[v.ConfigMap.Name] = r.t.TempDir()
		}
		r.refreshConfigMaps()
		dir = r.configMaps[v.ConfigMap.Name]
	case v.Secret != nil:
		var object struct{ Data map[string][]byte }
		r.kubectl.decode(r.t, &object, "get", "secret", v.Secret.SecretName, "-o=json")
		files := map[string][]byte{}
		if len(v.Secret.Items) == 0 {
			files = object.Data
		}
		for _, item := range v.Secret.Items {
			files[item.Path] = object.Data[item.Key]
		}
		dir = writeFiles(r.t, files)
	default:
		return r.kubectl.run(r.t, "get", "pvc", v.PersistentVolumeClaim.ClaimName, "-o=jsonpath={.spec.volumeName}")
	}
	must(r.t, os.Chmod(dir, 0o755))
	return dir
}

// refreshConfigMaps replaces the mounted files atomically, also in running pods.
func (r *podRunner) refreshConfigMaps() {
	for configMap, dir := range r.configMaps {
		var object struct{ Data map[string]string }
		r.kubectl.decode(r.t, &object, "get", "configmap", configMap, "-o=json")
		for name, text := range object.Data {
			must(r.t, os.WriteFile(dir+"/next", []byte(text), 0o644))
			must(r.t, os.Rename(dir+"/next", dir+"/"+name))
		}
	}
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

func (s *startedPod) probe(p pod) error {
	c := p.Spec.Containers[0]
	for _, probe := range []*probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if probe == nil {
			continue
		}
		h := probe.HTTPGet
		if _, err := get(prober, fmt.Sprintf("%s://%s:%d%s", h.Scheme, s.address, c.port(h.Port), h.Path)); err != nil {
			return fmt.Errorf("%s: %w", p.Metadata.Name, err)
		}
	}
	return nil
}

func (r *podRunner) report(p pod, s *startedPod, phase string, ready bool) {
	if s.status == fmt.Sprint(phase, ready) {
		return
	}
	s.status = fmt.Sprint(phase, ready)
	status := fmt.Sprintf(`{"status": {"phase": %q, "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		phase, map[bool]string{true: "True", false: "False"}[ready], time.Now().Format(time.RFC3339))
	r.kubectl.run(r.t, "patch", "pod", p.Metadata.Name, "--subresource=status", "--patch", status)
}

// terminate starts the preStop hook of a pod, and removes the pod when the hook or the grace period has ended.
func (r *podRunner) terminate(p pod, s *startedPod) {
	name, hook := p.Metadata.Name, p.Spec.Containers[0].Lifecycle.PreStop.Exec.Command
	if s != nil && !s.initializing && hook != nil {
		if s.preStop == nil {
			r.refreshConfigMaps()
			s.deleted, s.preStop = time.Now(), make(chan error, 1)
			go func() { s.preStop <- exec.Command("podman", append([]string{"exec", name}, hook...)...).Run() }()
		}
		select {
		case err := <-s.preStop:
			r.t.Logf("the preStop hook of %s returned %v", name, err)
		default:
			if time.Since(s.deleted).Seconds() < float64(p.Spec.TerminationGracePeriodSeconds) {
				return
			}
		}
	}
	podman.run(r.t, "rm", "--force", "--ignore", "--time=90", name)
	delete(r.pods, name)
	r.stopped(name)
	r.kubectl.run(r.t, "delete", "pod", name, "--force", "--grace-period=0", "--wait=false")
}
