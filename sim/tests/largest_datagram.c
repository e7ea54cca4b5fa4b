// Prints the size of the largest datagram that reaches this host's loopback interface without being
// fragmented. Rust's standard library cannot set the option for that.
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

int main(void) {
    static char bytes[2000];
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    int mode = IP_PMTUDISC_PROBE;
    if (bind(fd, (struct sockaddr *)&address, sizeof address)) return 1;
    if (setsockopt(fd, IPPROTO_IP, IP_MTU_DISCOVER, &mode, sizeof mode)) return 1;
    for (size_t size = sizeof bytes; size > 0; size--) {
        sendto(fd, bytes, size, 0, (struct sockaddr *)&address, sizeof address);
    }
    usleep(10000);
    printf("%zd\n", recv(fd, bytes, sizeof bytes, 0));
    return 0;
}
