FROM postgres:lab
COPY cgi-bin /www/cgi-bin
USER root
CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]
