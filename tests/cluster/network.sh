# The cluster's network is one block of a range of private addresses, in four parts: 0 machines, 1 services, 2 and 3
# the pods of each node. The machine `control` is the switch between machines; the host has an address on it and a
# route to the whole block. Nothing leads out of the cluster.

if [[ $family == IPv6 ]]; then
  range=fd67:7261:7065::/48 part_bits=112 everywhere=::/0 # private: fd and "grape"
  settings=(net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0) # each address is given out once
  policies=(--enable-ipv4=false --enable-ipv6)
  address() { printf 'fd67:7261:7065:%d::%d:%d' "$block" "$1" "$2"; }
  in_url() { printf '[%s]' "$1"; }
else
  range=198.18.0.0/15 part_bits=24 everywhere=0.0.0.0/0 # set aside for trials on networks
  settings=(net.ipv4.ip_forward=1)
  policies=()
  address() { printf '198.%d.%d.%d' $((18 + block / 64)) $((block % 64 * 4 + $1)) "$2"; }
  in_url() { printf '%s' "$1"; }
fi

machine_address() { # NAME
  case $1 in
    control) address 0 1 ;;
    node-*) address 0 $((10 + ${1#node-})) ;;
    host) address 0 254 ;;
  esac
}

# parts FIRST [BITS]: the network of 2^BITS parts, or of one.
parts() { printf '%s/%d' "$(address "$1" 0)" $((part_bits - ${2:-0})); }
services() { parts 1; }
pods_of() { parts $((2 + ${1#node-})); } # NODE

# Sets block: the first that nothing on this host uses, from one that the work folder's name chooses.
choose_block() {
  local start try network
  start=$(($(printf '%s' "$work" | cksum | cut -d' ' -f1) % 128))
  for ((try = start; try < start + 128; ++try)); do
    block=$((try % 128))
    network=$(parts 0 2)
    [[ -n $(ip route show root "$network" table all; ip route show root $range match "$network" table all) ]] ||
      return 0
  done
  die "this host has routes to all of $range"
}

# The host's interface first: with its addresses the block is taken.
connect_host() {
  local control
  control=$(first_process control)
  ip link add "$interface" type veth peer name host netns "$control"
  [[ $family != IPv6 ]] || echo 0 >"/proc/sys/net/ipv6/conf/$interface/disable_ipv6" # a container's default is 1
  ip address add "$(machine_address host)/$part_bits" dev "$interface"
  ip link set "$interface" up
  inside control busybox sysctl -qw "${settings[@]}"
  inside control ip link add lan type bridge
  inside control ip link set host master lan up
  inside control ip address add "$(machine_address control)/$part_bits" dev lan
  inside control ip link set lan up
  ip route add "$(parts 0 2)" via "$(machine_address control)"
}

# The kernel would do so too, but up to a minute after the last process of the other end.
disconnect_host() {
  ip link delete "$interface"
  [[ ! -e /sys/class/net/$interface ]]
}

connect_node() {
  local other
  inside "$1" busybox sysctl -qw "${settings[@]}"
  ip link add "$1" netns "$(first_process control)" type veth peer name eth0 netns "$(first_process "$1")"
  inside control ip link set "$1" master lan up
  inside "$1" ip address add "$(machine_address "$1")/$part_bits" dev eth0
  inside "$1" ip link set eth0 up
  inside "$1" ip route add default via "$(machine_address control)"
  inside control ip route add "$(pods_of "$1")" via "$(machine_address "$1")"
  for other in "${nodes[@]}"; do
    [[ $other == "$1" ]] || inside "$1" ip route add "$(pods_of "$other")" via "$(machine_address "$other")"
  done
}

# From outside of the nodes the first one leads to services.
route_services() {
  inside control ip route add "$(services)" via "$(machine_address "${nodes[0]}")"
}
