<?xml version="1.0" encoding="utf-8"?>
<zone target="ACCEPT">
  <short>swarmnet</short>
  <description>Packets of swarm containers to the outside and to this server. Without this zone, firewalld refuses them if the network card is not in the default zone.</description>
  <interface name="swg+"/>
  <interface name="swn-host"/>
</zone>
