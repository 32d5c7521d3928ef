# A busybox web server with one page. `swarmctl stack deploy --build` builds it.
FROM busybox
COPY --chmod=755 page.sh /www/cgi-bin/index.cgi
EXPOSE 8080
CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]
