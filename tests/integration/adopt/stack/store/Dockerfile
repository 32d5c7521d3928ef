FROM busybox
COPY store /www/cgi-bin/
CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]
