#!/usr/bin/perl
# Socket calls for the test of the trust model. Exits with 0 if the call succeeds.
# usage: probe.pl bind ADDRESS PORT | connect PATH | answer PORT | send SOURCE_PORT ADDRESS PORT | forge SOURCE ADDRESS PORT
use strict;
use warnings;
use Socket qw(:DEFAULT IPPROTO_UDP);

my ($SO_BINDTODEVICE, $SO_NO_CHECK, $IPPROTO_RAW) = (25, 11, 255);
# An empty packet for a network that does not exist. A node counts it as VTEP_VNI only if it accepts the sender.
my $FRAME = pack 'H*', '0800000000777700' . '00' x 12 . '0800' . '450000140000000040fd0000c0000201c0000202';

sub udp_socket {
    my ($port) = @_;
    socket my $socket, AF_INET, SOCK_DGRAM, 0 or die "socket: $!\n";
    setsockopt $socket, SOL_SOCKET, $SO_NO_CHECK, 1;
    bind $socket, sockaddr_in($port, INADDR_ANY) or die "bind: $!\n";
    return $socket;
}

my $verb = shift;
if ($verb eq 'bind') {
    socket my $socket, AF_INET, SOCK_STREAM, 0 or die "socket: $!\n";
    setsockopt $socket, SOL_SOCKET, $SO_BINDTODEVICE, "eth0\0" or die "device: $!\n";
    setsockopt $socket, SOL_SOCKET, SO_REUSEADDR, 1;
    bind $socket, sockaddr_in($ARGV[1], inet_aton($ARGV[0])) or die "bind: $!\n";
} elsif ($verb eq 'connect') {
    socket my $socket, AF_UNIX, SOCK_STREAM, 0 or die "socket: $!\n";
    connect $socket, pack_sockaddr_un($ARGV[0]) or die "connect: $!\n";
} elsif ($verb eq 'answer') {
    my $socket = udp_socket($ARGV[0]);
    while (my $client = recv $socket, my $request, 100, 0) {
        send $socket, $FRAME, 0, $client;
    }
} elsif ($verb eq 'send') {
    my ($source_port, $address, $port) = @ARGV;
    send udp_socket($source_port), $FRAME, 0, pack_sockaddr_in($port, inet_aton($address)) or die "send: $!\n";
} elsif ($verb eq 'forge') {
    my ($source, $address, $port) = @ARGV;
    my $udp = pack('n4', 40000, $port, 8 + length $FRAME, 0) . $FRAME;
    my $ip = pack 'C2 n3 C2 n a4 a4', 0x45, 0, 0, 0, 0, 64, IPPROTO_UDP, 0, inet_aton($source), inet_aton($address);
    socket my $socket, AF_INET, SOCK_RAW, $IPPROTO_RAW or die "socket: $!\n";
    send $socket, $ip . $udp, 0, pack_sockaddr_in(0, inet_aton($address)) or die "send: $!\n";
} else {
    die "no such verb: $verb\n";
}
