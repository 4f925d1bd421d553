# The image of scope. It contains only the program and its licences. `make image` builds it.
FROM scratch
COPY scope /usr/bin/scope
COPY NOTICES /usr/share/doc/scope/
EXPOSE 4030 4040
ENTRYPOINT ["/usr/bin/scope"]
CMD ["launch"]
